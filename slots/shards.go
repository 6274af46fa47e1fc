package slots

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots/hashslot"
)

// This file changes the number of shards. Clients do not depend on which shard owns a slot: plain
// (non-cluster) mode hides the shards, and cluster clients follow redirects. An operator therefore
// only needs to give a count, and the slots are divided evenly. Slots can also be moved to a named
// node (moves.go).

// FirstGroup is the initial shard of a server in plain mode. It is never deleted, and its primary
// is reported as the primary of the whole server.
const FirstGroup uint32 = 1

// Sharded reports whether a server in plain mode has several groups.
func (m *Map) Sharded() bool { return len(m.Groups) > 1 }

// Shards is a change that divides the slots evenly among Count shards.
type Shards struct {
	Count int      `json:"count"`
	IDs   []string `json:"ids"`            // for the resulting migrations; at least Count
	Rate  int64    `json:"rate,omitempty"` // as in Move
	Began int64    `json:"began"`          // likewise
	// Cluster is set in cluster mode, where FirstGroup is not special. It requires
	// rules.PlacesLeaders.
	Cluster bool `json:"cluster,omitempty"`
}

// shard creates any missing shards, and starts the migrations that divide the slots evenly.
func (m *Map) shard(want *Shards, level rules.Level) (*Map, error) {
	if slices.ContainsFunc(m.Moves, func(mv *Move) bool { return mv.Ended == 0 }) {
		return nil, errors.New("slots are being moved already")
	}
	if slices.ContainsFunc(want.IDs, func(id string) bool { return m.MoveOf(id) != nil }) {
		return nil, errors.New("this number of shards has already been requested") // a retry
	}
	if m.Swaps() {
		return nil, errSwaps
	}
	if want.Count < 1 || want.Count > hashslot.Count || len(want.IDs) < want.Count {
		return nil, fmt.Errorf("a server cannot have %d shards", want.Count)
	}
	// Source shards run migrations, so the migration of an unassigned slot would never end.
	if slot := slices.Index(m.Slots[:], 0); slot >= 0 && level.Has(rules.ShardsNeedAllSlots) {
		return nil, fmt.Errorf("cannot change the number of shards while slot %d is unassigned: assign all slots with CLUSTER ADDSLOTS first", slot)
	}
	next := m.Clone()
	if next.Placement == Unplaced {
		next.Placement = Sparse
	}
	isFirst := func(g *Group) bool { return !want.Cluster && g.ID == FirstGroup }
	var stay []*Group // FirstGroup, then the shards with the most slots, then new ones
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
		node := next.nextPrimary(stay, want.Cluster)
		if node == "" {
			return nil, errors.New("no node can be the primary of another shard")
		}
		// In cluster mode, a master without slots may already have an empty shard. Use that one.
		g := withoutSlots(next, node, stay)
		if g == nil || !want.Cluster {
			g = next.createShard(node)
		}
		stay = append(stay, g)
	}
	next.spread(stay, want)
	return next, nil
}

// nextPrimary returns the preferred primary for an additional shard, or "" if no node is eligible.
// The placement policy Dense keeps all primaries on one node (denseLeader). The others spread them,
// so they choose the node that is the preferred primary of the fewest of groups.
func (m *Map) nextPrimary(groups []*Group, cluster bool) string {
	if m.Placement == Dense {
		if node := m.denseLeader(!cluster, nil); node != "" {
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

// withoutSlots returns an empty shard whose preferred primary is node, or nil. It skips the shards
// in named.
func withoutSlots(m *Map, node string, named []*Group) *Group {
	for _, id := range m.GroupIDs() {
		if g := m.Groups[id]; g.Preferred == node && !slices.Contains(named, g) && len(m.RangesOf(id)) == 0 {
			return g
		}
	}
	return nil
}

// spread starts the migrations that divide all slots evenly among groups. It modifies m, which must
// be a copy that no reader has seen yet (unpublished).
func (m *Map) spread(groups []*Group, want *Shards) {
	quota := map[uint32]int{}
	for i, g := range groups {
		if quota[g.ID] = hashslot.Count / len(groups); i < hashslot.Count%len(groups) {
			quota[g.ID]++
		}
	}
	have := map[uint32]int{}
	var free [hashslot.Count]bool // The slots to move. A shard above its quota keeps its lowest ones.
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

// DataNodes counts the nodes that are neither witnesses nor leaving, except for the node without.
func (m *Map) DataNodes(without string) (count int) {
	for id, n := range m.Nodes {
		if id != without && !n.Witness && !n.Leaving {
			count++
		}
	}
	return count
}

// PlaceShards is like Place for plain mode: it returns the next change in the placement of replicas
// and primaries, or nil. It never changes the first shard (FirstGroup), which is on all nodes, but
// counts it toward the load of its current leader.
//
// With fewer than Replicas data nodes, one node hosts all other shards, because a shard with two
// replicas would depend on both nodes. These shards then move only if a node is leaving.
func (m *Map) PlaceShards(lost map[string]bool, progress func(group uint32) Progress, even bool) *Members {
	view := *m
	view.still = true
	if first := m.Groups[FirstGroup]; first != nil && first.Leader != "" {
		led := *first
		led.Preferred = first.Leader
		view.Groups = maps.Clone(m.Groups)
		view.Groups[FirstGroup] = &led
	}
	if m.DataNodes("") >= Replicas {
		return placer{&view, lost}.place(Replicas, progress, even)
	}
	for _, n := range m.Nodes {
		if n.Leaving {
			return placer{&view, lost}.place(1, progress, false)
		}
	}
	return nil
}

// movable returns the groups whose replicas may move. That excludes FirstGroup in plain mode, which
// PlaceShards indicates with m.still.
func (m *Map) movable() []uint32 {
	ids := m.GroupIDs()
	if m.still {
		ids = slices.DeleteFunc(ids, func(id uint32) bool { return id == FirstGroup })
	}
	return ids
}

// FollowFirst returns a change that makes the first shard's current leader its preferred primary,
// or nil if none is needed or possible. Slots that are migrated to that node then go to the first
// shard.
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

// Idle reports whether a shard other than FirstGroup neither owns nor is receiving slots. In plain
// mode, such a shard can be deleted.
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
