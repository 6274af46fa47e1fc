package slots

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/quorate/quorate/slots/hashslot"
)

// How many groups a server has. In plain mode its clients see none of them, and in cluster mode they follow the slots, so that it doesn't
// matter which slots are where: operators name a number, and each group gets as many slots as the others. Naming nodes works as well.

// FirstGroup is the group that a server in plain mode begins with. It always stays: the node that leads it is the server's master.
const FirstGroup uint32 = 1

// Sharded reports whether a server in plain mode has several groups.
func (m *Map) Sharded() bool { return len(m.Groups) > 1 }

// Shards has a server have so many groups with slots.
type Shards struct {
	Count int      `json:"count"`
	IDs   []string `json:"ids"`            // of the moves by which slots get there: as many as there may be groups
	Rate  int64    `json:"rate,omitempty"` // as in Move
	Began int64    `json:"began"`          // likewise
	// Cluster is set in cluster mode, where all groups are alike; from rules.PlacesLeaders on.
	Cluster bool `json:"cluster,omitempty"`
}

// shard makes the groups that are missing, and has slots move until each of so many groups has the same number of them.
func (m *Map) shard(want *Shards) (*Map, error) {
	if slices.ContainsFunc(m.Moves, func(mv *Move) bool { return mv.Ended == 0 }) {
		return nil, errors.New("slots are being moved already")
	}
	if slices.ContainsFunc(want.IDs, func(id string) bool { return m.MoveOf(id) != nil }) {
		return nil, errors.New("this number of shards has already been requested") // an answer was lost
	}
	if m.Swaps() {
		return nil, errSwaps
	}
	if want.Count < 1 || want.Count > hashslot.Count || len(want.IDs) < want.Count {
		return nil, fmt.Errorf("a server cannot have %d shards", want.Count)
	}
	next := m.Clone()
	if next.Placement == Unplaced {
		next.Placement = Sparse
	}
	isFirst := func(g *Group) bool { return !want.Cluster && g.ID == FirstGroup }
	var stay []*Group // the first, those with most slots, and new ones
	for _, id := range next.GroupIDs() {
		if g := next.Groups[id]; isFirst(g) || len(m.RangesOf(id)) > 0 {
			stay = append(stay, g)
		}
	}
	slices.SortStableFunc(stay, func(a, b *Group) int {
		return cmp.Or(compareBool(!isFirst(a), !isFirst(b)), cmp.Compare(Count(m.RangesOf(b.ID)), Count(m.RangesOf(a.ID))))
	})
	stay = stay[:min(len(stay), want.Count)]
	for len(stay) < want.Count {
		node := next.leadsNext(stay, want.Cluster)
		if node == "" {
			return nil, errors.New("no node can be the primary of another shard")
		}
		g := withoutSlots(next, node, stay)
		if g == nil || !want.Cluster {
			g = next.found(node)
		}
		stay = append(stay, g)
	}
	next.spread(stay, want)
	return next, nil
}

// leadsNext returns the node that is to lead one more group, "" if there is none: that of all the others, or the one that leads fewest of them.
func (m *Map) leadsNext(groups []*Group, cluster bool) string {
	if m.Placement == Dense {
		if node := m.gathersAt(!cluster, nil); node != "" {
			return node
		}
	}
	leads := map[string]int{}
	for _, g := range groups {
		leads[g.Preferred]++
	}
	best := ""
	for _, id := range m.NodeIDs() {
		if m.Nodes[id].mayLead() && (best == "" || leads[id] < leads[best]) {
			best = id
		}
	}
	return best
}

// withoutSlots returns a group without slots that a node is to lead, nil if it has none but those that are named.
func withoutSlots(m *Map, node string, named []*Group) *Group {
	for _, id := range m.GroupIDs() {
		if g := m.Groups[id]; g.Preferred == node && !slices.Contains(named, g) && len(m.RangesOf(id)) == 0 {
			return g
		}
	}
	return nil
}

// spread begins the moves by which each of some groups gets the same number of slots, and others none. m isn't published yet.
func (m *Map) spread(groups []*Group, want *Shards) {
	quota := map[uint32]int{}
	for i, g := range groups {
		if quota[g.ID] = hashslot.Count / len(groups); i < hashslot.Count%len(groups) {
			quota[g.ID]++
		}
	}
	have := map[uint32]int{}
	var free [hashslot.Count]bool // slots that go to others: whoever has too many keeps its first ones
	for slot, id := range m.Slots {
		if have[id]++; have[id] > quota[id] {
			free[slot] = true
		}
	}
	slot := 0
	for i, g := range groups {
		var in [hashslot.Count]bool
		more := false
		for n := have[g.ID]; n < quota[g.ID]; slot++ {
			if free[slot] {
				in[slot], more = true, true
				n++
			}
		}
		if !more {
			continue
		}
		all := RangesWhere(func(s int) bool { return in[s] })
		mv := &Move{ID: want.IDs[i], Node: g.Preferred, To: g.ID, Slots: all, All: all, Rate: want.Rate, Began: want.Began}
		for _, r := range all {
			for s := r.First; s <= r.Last; s++ {
				if from := m.Serving(s); from != nil && from.Leader != "" && !slices.Contains(mv.From, from.Leader) {
					mv.From = append(mv.From, from.Leader)
				}
			}
		}
		m.Moves = append(m.Moves, mv)
	}
}

// DataNodes returns how many nodes have data and are to keep them, one left out.
func (m *Map) DataNodes(without string) (count int) {
	for id, n := range m.Nodes {
		if id != without && !n.Witness && !n.Leaving {
			count++
		}
	}
	return count
}

// PlaceShards is Place for a server in plain mode. The first group, which is on all nodes, stays as it is, and counts for the node that
// leads it.
//
// While there are fewer nodes than a group has replicas, one node has all of the other groups: with two replicas each would need both
// nodes. They only move then, from a node that leaves.
func (m *Map) PlaceShards(lost map[string]bool, standing func(group uint32) Progress, even bool) *Members {
	beside := *m
	beside.still = true
	if first := m.Groups[FirstGroup]; first != nil && first.Leader != "" {
		led := *first
		led.Preferred = first.Leader
		beside.Groups = maps.Clone(m.Groups)
		beside.Groups[FirstGroup] = &led
	}
	if m.DataNodes("") >= Replicas {
		return placer{&beside, lost}.place(Replicas, standing, even)
	}
	for _, n := range m.Nodes {
		if n.Leaving {
			return placer{&beside, lost}.place(1, standing, false)
		}
	}
	return nil
}

// movable returns the groups whose replicas may move.
func (m *Map) movable() []uint32 {
	ids := m.GroupIDs()
	if m.still {
		ids = slices.DeleteFunc(ids, func(id uint32) bool { return id == FirstGroup })
	}
	return ids
}

// FollowFirst returns the change by which slots that are to go to the node that leads the first group go to that group, nil if they do.
func (m *Map) FollowFirst() *Members {
	g := m.Groups[FirstGroup]
	if g == nil || !m.Sharded() || g.Leader == "" || g.Leader == g.Preferred {
		return nil
	}
	if n := m.Nodes[g.Leader]; n == nil || n.Failed || n.Leaving || n.Witness {
		return nil
	}
	return &Members{Group: FirstGroup, Nodes: g.Members, Preferred: g.Leader}
}

// Idle reports whether a group has no slots and gets none. Then a server in plain mode can do without it, unless it is the first.
func (m *Map) Idle(group uint32) bool {
	return group != FirstGroup && m.Groups[group] != nil && len(m.RangesOf(group)) == 0 &&
		!slices.ContainsFunc(m.Moves, func(mv *Move) bool { return mv.Ended == 0 && mv.To == group })
}

// dissolve deletes a group that is idle.
func (m *Map) dissolve(group uint32) (*Map, error) {
	if m.Groups[group] == nil {
		return nil, nil
	}
	if !m.Idle(group) {
		return nil, fmt.Errorf("shard %d serves slots, or is about to", group)
	}
	next := m.Clone()
	next.Epoch++
	next.drop(group)
	return next, nil
}
