package slots

import (
	"fmt"
	"slices"
)

// This file defines the placement policies for primaries. Sparse spreads them evenly, so that all
// nodes execute writes. Dense puts them on one node, so that cross-shard operations stay local and
// the other nodes are standbys. An operator can change the policy at any time. Leadership then
// moves as it does when a preferred node returns.
//
// A shard's preferred primary is the node that should lead it. A master is a node that Redis
// clients do not see as the replica of another. In cluster mode, each master needs a shard even if
// it has no slots. It uses the shard to run scripts without keys, to store functions, and to answer
// clients with an outdated slot map. A node therefore gets an empty shard before it hands over its
// last one, and empty shards that are no longer needed are deleted.

// Placement is the policy that distributes the primaries of shards with slots among the nodes.
type Placement string

// The placements.
const (
	// Unplaced is the default. It is like Sparse, but shards without slots count toward the
	// balance, because they are not created and deleted automatically.
	Unplaced Placement = ""
	Sparse   Placement = "sparse"
	Dense    Placement = "dense"
)

// place returns the map with the placement that an operator has chosen.
func (p Placement) place(m *Map) (*Map, error) {
	switch p {
	case m.Placement:
		return nil, nil
	case Sparse, Dense:
		next := m.Clone()
		next.Placement = p
		return next, nil
	}
	return nil, fmt.Errorf("the placement must be %s or %s, not %.40q", Dense, Sparse, p)
}

// mayLead reports whether a node is eligible as a preferred primary.
func (n *Node) mayLead() bool { return n.Of == "" && !n.Witness && !n.Leaving && !n.Failed }

// plannedSlotCounts returns how many slots each shard will own after all running migrations.
func plannedSlotCounts(m *Map) map[uint32]int {
	owners := m.Slots
	for _, mv := range m.Moves {
		if mv.Ended != 0 {
			continue
		}
		for _, r := range mv.Slots {
			for s := r.First; s <= r.Last; s++ {
				owners[s] = mv.To
			}
		}
	}
	counts := map[uint32]int{}
	for first := 0; first < len(owners); {
		last := first + 1
		for last < len(owners) && owners[last] == owners[first] {
			last++
		}
		counts[owners[first]] += last - first
		first = last
	}
	return counts
}

// busyGroups returns the shards that will own slots after all running migrations. Moving the
// primary of any other shard would be wasted work.
func busyGroups(m *Map) map[uint32]bool {
	busy := map[uint32]bool{}
	for id := range plannedSlotCounts(m) {
		busy[id] = true
	}
	return busy
}

// denseLeader returns the node that should lead all shards under Dense, or "" if none can. In plain
// (non-cluster) mode, that is the preferred primary of the server's initial shard, FirstGroup. In
// cluster mode, it is the preferred primary of the most shards, and current leadership breaks ties.
// lost holds the nodes that have been down for so long that their replicas should be replaced.
func (m *Map) denseLeader(plain bool, lost map[string]bool) string {
	if first := m.Groups[FirstGroup]; plain && first != nil {
		if n := m.Nodes[first.Preferred]; n == nil || !n.mayLead() || lost[n.ID] {
			return ""
		}
		return first.Preferred
	}
	points, busy := map[string]int{}, busyGroups(m)
	for id, g := range m.Groups {
		if busy[id] {
			points[g.Preferred] += len(m.Groups) + 1
			points[g.Leader]++
		}
	}
	best := ""
	for _, id := range m.NodeIDs() {
		if m.Nodes[id].mayLead() && !lost[id] && (best == "" || points[id] > points[best]) {
			best = id
		}
	}
	return best
}

// gatherLeaders returns a change that makes denseLeader the preferred primary of one more shard
// with slots, or nil. Unless move is set, that node must already have a replica of the shard.
func (m placer) gatherLeaders(move bool) *Members {
	to := m.denseLeader(m.still, m.lost)
	if to == "" {
		return nil
	}
	busy := busyGroups(m.Map)
	for _, member := range []bool{true, false} {
		for _, id := range m.movable() {
			g := m.Groups[id]
			if busy[id] && g.Preferred != to && member == slices.Contains(g.Members, to) && m.mayHave(g, m.Nodes[to]) {
				return &Members{Group: id, Nodes: g.Members, Preferred: to}
			}
		}
		if !move {
			break
		}
	}
	return nil
}

// Homeless returns a master node that needs an empty shard, or "". Such a node is not the preferred
// primary of any shard once ch, which may be nil, is applied. Under Unplaced it returns "", because
// operators assign the shards.
func (m *Map) Homeless(ch *Members) string {
	if m.Placement == Unplaced {
		return ""
	}
	leads := map[string]bool{}
	for id, g := range m.Groups {
		if ch != nil && ch.Group == id && ch.Preferred != "" {
			leads[ch.Preferred] = true
		} else {
			leads[g.Preferred] = true
		}
	}
	for _, id := range m.NodeIDs() {
		if m.Nodes[id].mayLead() && !leads[id] {
			return id
		}
	}
	return ""
}

// addHome adds an empty shard with node as its preferred primary.
func addHome(m *Map, node string) (*Map, error) {
	if m.Nodes[node] == nil {
		return nil, fmt.Errorf("no node %s", node)
	}
	next := m.Clone()
	next.Epoch++
	next.createShard(node)
	return next, nil
}

// Spare reports whether a shard can be deleted in cluster mode: it neither owns nor is receiving
// slots, and its preferred primary keeps another shard.
func (m *Map) Spare(group uint32) bool {
	if m.Placement == Unplaced || !m.Idle(group) {
		return false
	}
	node, busy := m.Groups[group].Preferred, busyGroups(m)
	// A shard with slots counts only if the node will remain its primary. Under Dense, that is true
	// only of denseLeader. Among empty shards, the node keeps the one with the lowest ID.
	stays := m.Placement == Sparse || m.denseLeader(false, nil) == node
	for id, g := range m.Groups {
		if id != group && g.Preferred == node && (busy[id] && stays || !busy[id] && id < group) {
			return true
		}
	}
	return false
}
