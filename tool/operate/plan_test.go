package operate

import (
	"fmt"
	"strings"
	"testing"

	"github.com/quorate/quorate/node"
	"github.com/quorate/quorate/slots"
)

// clusterOf returns a cluster in which nodes a, b, c ... lead groups with so many slots.
func clusterOf(counts ...int) *node.State {
	s := &node.State{Mode: "cluster", Complete: "yes"}
	first := 0
	for i, n := range counts {
		id := strings.Repeat(string(rune('a'+i)), 40)
		s.Nodes = append(s.Nodes, node.NodeState{ID: id, Address: fmt.Sprintf("10.0.0.%d:6379", i+1), Up: true, Role: "master", State: "member", Slots: n, Groups: 3})
		if n > 0 {
			s.Groups = append(s.Groups, node.GroupState{ID: uint32(i + 1), Preferred: id, Leader: id, Slots: []slots.Range{{First: first, Last: first + n - 1}}})
		}
		first += n
	}
	return s
}

// after returns how many slots each node has when the steps are done.
func after(t *testing.T, s *node.State, steps []Step) (counts []int) {
	t.Helper()
	at := map[string]int{}
	for _, n := range s.Nodes {
		at[n.ID] = n.Slots
	}
	for _, st := range steps {
		if st.Count != slots.Count(st.Slots) || st.Count == 0 {
			t.Errorf("%+v counts wrongly", st)
		}
		at[st.From], at[st.To] = at[st.From]-st.Count, at[st.To]+st.Count
	}
	for _, n := range s.Nodes {
		counts = append(counts, at[n.ID])
	}
	return counts
}

func TestPlan(t *testing.T) {
	for _, c := range []struct {
		have    []int
		weights map[int]float64
		want    string
		steps   int
	}{
		{[]int{5461, 5462, 5461}, nil, "[5461 5462 5461]", 0},
		{[]int{5400, 5484, 5500}, nil, "[5400 5484 5500]", 0}, // near enough
		{[]int{16384, 0}, nil, "[8192 8192]", 1},
		{[]int{5461, 5462, 5461, 0}, nil, "[4096 4096 4096 4096]", 3},
		{[]int{5461, 5462, 5461}, map[int]float64{1: 0}, "[8192 0 8192]", 2},
		{[]int{8192, 8192}, map[int]float64{0: 3}, "[12288 4096]", 1},
	} {
		s := clusterOf(c.have...)
		weights := map[string]float64{}
		for i, w := range c.weights {
			weights[s.Nodes[i].ID] = w
		}
		steps, err := plan(s, weights)
		if got := fmt.Sprint(after(t, s, steps)); err != nil || got != c.want || len(steps) != c.steps {
			t.Errorf("%v by %v: %s in %d steps, want %s in %d: %v", c.have, c.weights, got, len(steps), c.want, c.steps, err)
		}
	}
	s := clusterOf(8192, 8192)
	if _, err := plan(s, map[string]float64{s.Nodes[0].ID: 0, s.Nodes[1].ID: 0}); err == nil {
		t.Error("nobody is to have the slots")
	}
	s = clusterOf(16384, 0)
	s.Moves = []*node.MoveState{{ID: "m", To: s.Nodes[1].ID, State: "moving", Slots: []slots.Range{{First: 0, Last: 8191}}}}
	if steps, err := plan(s, nil); err != nil || steps != nil {
		t.Errorf("what is on its way moves twice: %v %v", steps, err)
	}
	s.Nodes[1].Up = false
	if steps, err := plan(s, nil); err != nil || steps != nil {
		t.Errorf("slots move to a node that is down: %v %v", steps, err)
	}
}

func TestParseSlots(t *testing.T) {
	for text, want := range map[string]string{"0-100": "[0-100]", "5,4 3": "[3-5]", "0 2-3,16383": "[0 2-3 16383]", "7": "[7]"} {
		if got, err := ParseSlots(strings.Fields(text)); err != nil || fmt.Sprint(got) != want {
			t.Errorf("%s: %v %v", text, got, err)
		}
	}
	for _, bad := range []string{"", ",", "x", "3-1", "-1", "16384", "0-99999999999999999999", "1-2-3"} {
		if got, err := ParseSlots([]string{bad}); err == nil {
			t.Errorf("%q: %v", bad, got)
		}
	}
}

// TestPrint: tables fit a screen, and what nodes are called can't command a terminal.
func TestPrint(t *testing.T) {
	s := clusterOf(5461, 5462, 5461, 0, 0, 0, 0)
	long := strings.Repeat("very-long-name.", 9)
	for i := range s.Nodes {
		n := &s.Nodes[i]
		n.Address, n.Zone, n.ReplicaOf, n.Role, n.State = long+":6379", "\x1b[2Jzone\nzone of that name", s.Nodes[0].ID, "replica", "draining"
	}
	for i := range s.Groups {
		g := &s.Groups[i]
		g.Slots = []slots.Range{{First: 10000, Last: 10100}, {First: 10200, Last: 10300}, {First: 12000, Last: 16383}}
		g.Keys, g.Bytes = 123456789, 12<<30
		for _, n := range s.Nodes[:3] {
			g.Members = append(g.Members, node.MemberState{Node: n.ID, Voter: true, Up: n.ID != s.Nodes[1].ID, Behind: 1234567})
		}
	}
	s.Moves = []*node.MoveState{{ID: strings.Repeat("1", 40), To: s.Nodes[1].ID, State: "moving", Left: 3, Total: 16384, Keys: 123456789, Bytes: 12 << 30, BytesLeft: 12 << 30, Rate: 12345678}}
	s.Complete, s.Reason = "no", "a reason\x1b[31m "+strings.Repeat("that is long ", 20)
	var b strings.Builder
	if err := Print(&b, s); err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(b.String()) {
		if len(line) > screenWidth+1 || strings.ContainsRune(line, '\x1b') {
			t.Errorf("%d characters: %q", len(line)-1, line)
		}
	}
	for _, want := range []string{"Do not stop a node: a reason", "bbbbbb down", "16381 of 16384", "..", "draining"} {
		if !strings.Contains(b.String(), want) {
			t.Errorf("no %q in\n%s", want, b.String())
		}
	}
}

func TestFind(t *testing.T) {
	s := clusterOf(1, 1, 1)
	s.Nodes[2].ID = strings.Repeat("a", 20) + strings.Repeat("c", 20)
	s.Nodes[1].Address = "localhost:6390" // by the name that it has in quorate-initial-nodes
	for name, want := range map[string]int{"localhost:6390": 1, "127.0.0.1:6390": 1, "10.0.0.3:6379": 2, "b": 1, "BB": 1, strings.Repeat("a", 21): 0} {
		if n, err := find(s, name); err != nil || n != &s.Nodes[want] {
			t.Errorf("%s: %v %v", name, n, err)
		}
	}
	for _, bad := range []string{"", "a", "x", "10.0.0.2", "10.0.0.2:1"} {
		if n, err := find(s, bad); err == nil {
			t.Errorf("%q is %v", bad, n)
		}
	}
}
