package slots

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots/hashslot"
)

// fiveNodes is a map of five nodes n0 to n4, of which two have failed. Of group 1 only n2 is left, of group 5 only n4.
func fiveNodes(t *testing.T) *Map {
	t.Helper()
	var nodes []*Node
	for i := range 5 {
		nodes = append(nodes, &Node{ID: fmt.Sprint("n", i), Host: fmt.Sprint("h", i), Port: 1, PeerPort: 2, Failed: i < 2})
	}
	m, err := Found("c", nodes, 0)
	if err != nil {
		t.Fatal(err)
	}
	m.Level = rules.Newest
	m.Groups[1].Leader, m.Groups[1].Term = "n0", 7
	return m
}

func TestRegroup(t *testing.T) {
	m := fiveNodes(t)
	first := Regroup{Group: 1, Map: m.Version, Node: "n2", Life: 1}
	for _, wrong := range []Regroup{
		{Group: 9, Map: m.Version, Node: "n2", Life: 1},
		{Group: 1, Map: m.Version - 1, Node: "n2", Life: 1},
		{Group: 1, Map: m.Version, Node: "n9", Life: 1},
		{Group: 1, Map: m.Version, Node: "n2", Life: 2},
	} {
		if _, err := m.With(&Change{Version: rules.Newest, Regroup: &wrong}); err == nil {
			t.Errorf("%+v is taken", wrong)
		}
	}
	next, err := m.With(&Change{Version: rules.Newest, Regroup: &first})
	if err != nil {
		t.Fatal(err)
	}
	g := next.Groups[1]
	if !slices.Equal(g.Members, []string{"n2"}) || g.Leader != "" || g.Preferred != "n2" || next.Epoch != m.Epoch+1 {
		t.Errorf("%+v", g)
	}
	for _, old := range []string{"n0", "n1", "n2"} {
		if !g.Had(old, 1) {
			t.Errorf("the replica of %s still counts", old)
		}
	}
	if life, ok := g.GoesOnAs("n2"); !ok || life != 2 {
		t.Errorf("n2 doesn't go on: life %d, %v", life, ok)
	}
	if _, ok := g.GoesOnAs("n0"); ok {
		t.Error("n0 goes on, too")
	}
	// Nothing that the old replicas can still say gets into the map.
	if !next.Superseded(1, 7) || !next.Superseded(1, 1<<32-1) || next.Superseded(1, g.Term+1) || next.Superseded(2, 1) {
		t.Error("leaders before and after aren't distinguished")
	}
	if again, err := next.With(&Change{Leader: &Leader{Group: 1, Node: "n0", Term: 100}}); again != nil || err != nil {
		t.Error("a leader from before is taken")
	}
	if _, err := next.With(&Change{Version: rules.Newest, Regroup: &first}); !errors.Is(err, ErrChanged) {
		t.Errorf("repeated: %v", err)
	}
	// The usual placement gives it new replicas.
	ch := next.Place(nil, settled, false)
	if ch == nil || ch.Group != 1 {
		t.Fatalf("%+v", ch)
	}
	if next, err = next.With(&Change{Version: rules.Newest, Members: ch}); err != nil {
		t.Fatal(err)
	}
	if g := next.Groups[1]; len(g.Members) != 3 || !slices.Contains(g.Members, "n2") || slices.Contains(g.Members, "n0") {
		t.Errorf("%+v", g.Members)
	}
}

// TestDropLost: a group of which nothing is left is gone, and others serve its slots.
func TestDropLost(t *testing.T) {
	m := fiveNodes(t)
	next, err := m.With(&Change{Version: rules.Newest, Regroup: &Regroup{Group: 1, Map: m.Version}})
	if err != nil {
		t.Fatal(err)
	}
	if next.Groups[1] != nil || !next.Superseded(1, 1<<40) || next.Superseded(6, 1) || Count(next.RangesOf(0)) != 0 {
		t.Errorf("%+v", next.Image())
	}
	if by := next.Serving(0); by == nil || next.Nodes[by.Preferred].Failed {
		t.Errorf("slot 0 is served by %+v", by)
	}
	// A node that has come back without its disk gets them in a new group.
	m.Nodes["n0"].Failed = false
	next, err = m.With(&Change{Version: rules.Newest, Regroup: &Regroup{Group: 1, Map: m.Version}})
	if err != nil {
		t.Fatal(err)
	}
	if by := next.Serving(0); by.ID != 6 || by.Preferred != "n0" || len(by.Initial) != 3 || slices.Contains(by.Initial, "n1") || len(next.Slots) != hashslot.Count {
		t.Errorf("slot 0 is served by %+v", by)
	}
}

func TestDropLostPromotesReplica(t *testing.T) {
	m := fiveNodes(t)
	m.Nodes["n2"].Failed = true
	m.Nodes["n5"] = &Node{ID: "n5", Host: "h5", Port: 1, PeerPort: 2, Of: "n0"}
	for level, want := range map[rules.Level]string{7: "n0", 8: ""} {
		next, err := m.With(&Change{Version: level, Regroup: &Regroup{Group: 1, Map: m.Version}})
		if err != nil {
			t.Fatal(err)
		}
		if n := next.Nodes[next.Serving(0).Preferred]; n.ID != "n5" || n.Of != want {
			t.Errorf("level %d: the slots went to %s with master %q, want n5 with %q", level, n.ID, n.Of, want)
		}
	}
}

// TestDropLostDuringMigration checks that a migration does not wait for slots that its target has
// received from a lost shard.
func TestDropLostDuringMigration(t *testing.T) {
	apply := func(m *Map, ch Change) *Map {
		t.Helper()
		next, err := m.With(&ch)
		if err != nil {
			t.Fatal(err)
		}
		return next
	}
	drop := func(m *Map, level rules.Level) *Map {
		return apply(m, Change{Version: level, Regroup: &Regroup{Group: 1, Map: m.Version}})
	}
	successor, bystander := drop(fiveNodes(t), 8).Serving(0).Preferred, "n4"
	lost, other := Range{0, 9}, fiveNodes(t).RangesOf(2)[0]
	for name, c := range map[string]struct {
		level       rules.Level
		target      string
		slots, left []Range
		state       string
	}{
		"only source":    {8, successor, []Range{lost}, nil, "completed"},
		"two sources":    {8, successor, []Range{lost, other}, []Range{other}, ""},
		"another target": {8, bystander, []Range{lost}, []Range{lost}, ""},
		"old entry":      {7, successor, []Range{lost}, []Range{lost}, ""},
	} {
		m := apply(fiveNodes(t), Change{Version: c.level, Move: &Move{ID: "m", Node: c.target, Slots: c.slots}})
		mv := drop(m, c.level).MoveOf("m")
		if !slices.Equal(mv.Slots, c.left) || mv.State != c.state || (mv.Ended != 0) != (c.state != "") {
			t.Errorf("%s: got %+v, want slots %v and state %q", name, mv, c.left, c.state)
		}
	}
}
