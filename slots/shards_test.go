package slots

import (
	"fmt"
	"slices"
	"testing"

	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots/hashslot"
)

// plainServer returns the map of a server in plain mode with so many nodes.
func plainServer(t *testing.T, nodes int) *Map {
	t.Helper()
	var all []*Node
	for i := range nodes {
		all = append(all, &Node{ID: fmt.Sprintf("%040x", i+1), Host: "10.0.0.1", Port: 7000 + i, PeerPort: 17000 + i})
	}
	m, err := Found("c", all, 1)
	if err != nil {
		t.Fatal(err)
	}
	return m
}

func reshard(t *testing.T, m *Map, count int) *Map {
	t.Helper()
	ids := make([]string, count)
	for i := range ids {
		ids[i] = fmt.Sprintf("%040x", int(m.Version)*100+i)
	}
	next, err := m.With(&Change{Version: 4, Shards: &Shards{Count: count, IDs: ids, Began: 1}})
	if err != nil {
		t.Fatal(err)
	}
	return next
}

// finish carries out all moves under way, as the groups' leaders would.
func finish(t *testing.T, m *Map) *Map {
	t.Helper()
	for i := 0; i < len(m.Moves); i++ {
		mv := m.Moves[i]
		if mv.Ended != 0 {
			continue
		}
		for _, r := range slices.Clone(mv.Slots) {
			for s := r.First; s <= r.Last; s++ {
				last := s
				for last < r.Last && m.Slots[last+1] == m.Slots[s] {
					last++
				}
				next, err := m.With(&Change{Version: 4, Shift: &Shift{Slots: []Range{{s, last}}, From: m.Slots[s], To: mv.To, Move: mv.ID, Guard: m.Groups[m.Slots[s]].Guard}})
				if err != nil {
					t.Fatal(err)
				}
				m, s = next, last
			}
		}
	}
	return m
}

func TestShards(t *testing.T) {
	m := plainServer(t, 3)
	for _, count := range []int{4, 4, 7, 2, 3, 1} {
		m = finish(t, reshard(t, m, count))
		for _, id := range m.GroupIDs() {
			if m.Idle(id) {
				next, err := m.With(&Change{Version: 4, Dissolve: id})
				if err != nil {
					t.Fatal(err)
				}
				m = next
			} else if _, err := m.With(&Change{Version: 4, Dissolve: id}); err == nil {
				t.Fatalf("group %d serves slots and was dissolved", id)
			}
		}
		if len(m.Groups) != count || m.Groups[FirstGroup] == nil {
			t.Fatalf("%d groups are wanted, and there are %v", count, m.GroupIDs())
		}
		leads := map[string]int{}
		for id, g := range m.Groups {
			leads[g.Preferred]++
			if n := Count(m.RangesOf(id)); n < hashslot.Count/count || n > hashslot.Count/count+1 {
				t.Errorf("of %d groups %d has %d slots", count, id, n)
			}
			if len(g.Members) != 3 {
				t.Errorf("group %d has replicas on %v", id, g.Members)
			}
		}
		if count == 4 && len(leads) != 3 {
			t.Errorf("4 groups are led by %d of 3 nodes", len(leads))
		}
	}
}

// TestShardsTwice: a request that comes again, as its answer was lost, doesn't move slots back that have gone elsewhere meanwhile.
func TestShardsTwice(t *testing.T) {
	m := finish(t, reshard(t, plainServer(t, 3), 3))
	again := &Change{Version: 4, Shards: &Shards{Count: 1, IDs: []string{fmt.Sprintf("%040x", 7)}, Began: 1}}
	m, err := m.With(again)
	if err != nil {
		t.Fatal(err)
	}
	m = finish(t, m)
	m = finish(t, reshard(t, m, 2))
	if next, err := m.With(again); err == nil {
		t.Errorf("it begins %d moves, the last of which is %+v", len(next.Moves), next.Moves[len(next.Moves)-1])
	}
}

func TestShardsRefused(t *testing.T) {
	m := reshard(t, plainServer(t, 3), 2)
	for _, want := range []Shards{{Count: 3, IDs: []string{"a", "b", "c"}}, {Count: 0}} {
		if _, err := m.With(&Change{Version: 4, Shards: &want}); err == nil {
			t.Errorf("%d groups while slots are being moved", want.Count)
		}
	}
	m = finish(t, m)
	for _, want := range []Shards{{Count: 0}, {Count: -1}, {Count: 3, IDs: []string{"a"}}, {Count: hashslot.Count + 1}} {
		if _, err := m.With(&Change{Version: 4, Shards: &want}); err == nil {
			t.Errorf("%d groups were taken", want.Count)
		}
	}
}

// TestPlaceShards has the groups of a server in plain mode be where they should: all on the first node until there are three, then
// on three, with leaders on each. The first group counts where it is led.
func TestPlaceShards(t *testing.T) {
	m := plainMap(t, 4, "a")
	settled := func(uint32) Progress { return Progress{Known: true, Settled: true} }
	place := func(lost map[string]bool) {
		t.Helper()
		for range 100 {
			ch := m.PlaceShards(lost, settled, true)
			if ch == nil {
				return
			}
			if ch.Group == FirstGroup {
				t.Fatalf("the first group moves: %+v", ch)
			}
			m = mustWith(t, m, &Change{Members: ch, Version: rules.Newest})
		}
		t.Fatal("it goes on for ever")
	}
	add := func(id string) {
		m = m.Clone()
		m.Nodes[id] = &Node{ID: id, Host: id, Port: 1, PeerPort: 2}
		m.Groups[FirstGroup].Members = append(m.Groups[FirstGroup].Members, id)
	}
	add("b")
	place(nil)
	for id, g := range m.Groups {
		if id != FirstGroup && !slices.Equal(g.Members, []string{"a"}) {
			t.Errorf("group %d is on %v, and each would be needed", id, g.Members)
		}
	}
	add("c")
	m.Groups[FirstGroup].Leader = "b"
	place(nil)
	leads := map[string]int{"b": 1}
	for id, g := range m.Groups {
		if id != FirstGroup {
			leads[g.Preferred]++
		}
		if len(g.Members) != 3 {
			t.Errorf("group %d is on %v", id, g.Members)
		}
	}
	for node, n := range leads {
		if n > 2 {
			t.Errorf("%s leads %d of 4 groups", node, n)
		}
	}
	if ch := m.FollowFirst(); ch == nil || ch.Preferred != "b" {
		t.Errorf("slots for b go elsewhere: %+v", ch)
	}
	if n := m.DataNodes("a"); n != 2 {
		t.Errorf("%d nodes without one of three", n)
	}
}

// TestPlaceShardsLeaving: of two nodes the one with all groups gives them to the other when it leaves.
func TestPlaceShardsLeaving(t *testing.T) {
	m := plainMap(t, 2, "a", "b")
	m = m.Clone()
	m.Groups[2].Members = []string{"a"}
	m.Nodes["a"].Leaving = true
	m.Groups[2].Preferred = "b"
	ch := m.PlaceShards(nil, func(uint32) Progress { return Progress{Known: true, Settled: true} }, true)
	if ch == nil || ch.Group != 2 || !slices.Equal(ch.Nodes, []string{"b"}) {
		t.Errorf("%+v", ch)
	}
}

// plainMap returns the map of nodes with so many groups.
func plainMap(t *testing.T, groups int, ids ...string) *Map {
	t.Helper()
	var nodes []*Node
	for _, id := range ids {
		nodes = append(nodes, &Node{ID: id, Host: id, Port: 1, PeerPort: 2})
	}
	m, err := Found("cluster", nodes, groups)
	if err != nil {
		t.Fatal(err)
	}
	return m
}

func mustWith(t *testing.T, m *Map, ch *Change) *Map {
	t.Helper()
	next, err := m.With(ch)
	if err != nil || next == nil {
		t.Fatalf("%+v: %v", ch, err)
	}
	return next
}

// TestShardsWhileAway: a shard that is made while one of three nodes is away has three members all the same. With two it would need both, for a
// while also when the third one is back.
func TestShardsWhileAway(t *testing.T) {
	for level, members := range map[rules.Level]int{rules.FoundsWithAway - 1: 2, rules.FoundsWithAway: 3} {
		m := plainMap(t, 1, "a", "b", "c")
		m.Level = level
		m = mustWith(t, m, &Change{Failed: &Failed{Node: "c", Failed: true}})
		m = mustWith(t, m, &Change{Shards: &Shards{Count: 2, IDs: []string{"x", "y"}, Began: 1}, Version: level})
		if g := m.Groups[m.Last]; len(g.Members) != members || len(g.Initial) != members || g.Preferred == "c" {
			t.Errorf("at level %d the new group is %+v", level, g)
		}
	}
}

func TestShardsWithUnassignedSlots(t *testing.T) {
	m := plainServer(t, 3)
	m.Slots[100] = 0
	for level, refused := range map[rules.Level]bool{7: false, 8: true} {
		_, err := m.With(&Change{Version: level, Shards: &Shards{Count: 2, IDs: []string{"a", "b"}, Cluster: true}})
		if (err != nil) != refused {
			t.Errorf("level %d: got error %v, want a refusal: %v", level, err, refused)
		}
	}
}
