package slots

import (
	"fmt"
	"slices"
)

// Where the leaders of groups are. Sparse has each node lead as many as the others, so that all of them execute writes. Dense has one lead all:
// then the others are there to take over, and what concerns several groups stays on one machine. An operator chooses, at any time, and
// leadership moves as it does when a node comes back.
//
// In cluster mode each master needs a group of its own, also while it has no slots: there it runs scripts without keys, has functions, and
// answers clients that have just seen it with slots. So a node gets a group without any before it gives its last one away, and groups that
// nobody needs end.

// Placement says where the leaders of groups with slots are to be.
type Placement string

// The placements.
const (
	Unplaced Placement = "" // nobody has chosen: sparse, and groups without slots count like the others, as they aren't made and ended here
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

// mayLead reports whether a node could lead groups now.
func (n *Node) mayLead() bool { return n.Of == "" && !n.Witness && !n.Leaving && !n.Failed }

// slotsToCome returns how many slots each group will serve when all moves have ended.
func slotsToCome(m *Map) map[uint32]int {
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

// busyGroups returns the groups that will serve slots when all moves have ended: to give others a leader just before would be in vain.
func busyGroups(m *Map) map[uint32]bool {
	busy := map[uint32]bool{}
	for id := range slotsToCome(m) {
		busy[id] = true
	}
	return busy
}

// gathersAt returns the node that is to lead all groups, "" if none can: in plain mode the server's master, and in a cluster the node that
// is to lead most of them already, or leads them.
func (m *Map) gathersAt(plain bool, lost map[string]bool) string {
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

// gatherLeaders gives a group with slots to the node that is to lead all of them, with move also if that has no replica of it yet.
func (m placer) gatherLeaders(move bool) *Members {
	to := m.gathersAt(m.still, m.lost)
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

// Homeless returns a node of a cluster that is to get a group without slots, "" if there is none: it has no group, or would have none after a
// change, which may be nil. Where nobody has chosen a placement, operators give nodes their groups.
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

// addHome returns the map with another group without slots, which a node is to lead.
func addHome(m *Map, node string) (*Map, error) {
	if m.Nodes[node] == nil {
		return nil, fmt.Errorf("no node %s", node)
	}
	next := m.Clone()
	next.Epoch++
	next.found(node)
	return next, nil
}

// Spare reports whether a cluster can do without a group: it has no slots and gets none, and the node that is to lead it keeps another one.
func (m *Map) Spare(group uint32) bool {
	if m.Placement == Unplaced || !m.Idle(group) {
		return false
	}
	node, busy := m.Groups[group].Preferred, busyGroups(m)
	stays := m.Placement == Sparse || m.gathersAt(false, nil) == node // the groups with slots that the node leads
	for id, g := range m.Groups {
		if id != group && g.Preferred == node && (busy[id] && stays || !busy[id] && id < group) {
			return true
		}
	}
	return false
}
