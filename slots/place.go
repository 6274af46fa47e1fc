package slots

import (
	"cmp"
	"maps"
	"slices"
)

// Where replicas belong. A group has its voters on the node that is to lead it, in as many zones as there are, on nodes that
// were made replicas of its leader, and on others. Zones count before what a node was made, as a zone may fail as a
// whole. Whoever has a replica keeps it unless somebody has a better claim, since a replica that moves costs a copy of the
// data. For the same reason a group changes one replica at a time, and load is evened out only where nodes differ by two.

// placer finds the next change for a map. lost are nodes that have been away for so long that others are to take their places.
type placer struct {
	*Map
	lost map[string]bool
}

// claim is how much a node belongs to a group apart from zones.
func (m placer) claim(g *Group, n *Node) int {
	if n.Of != "" && n.Of == g.Preferred {
		return 1
	}
	for _, id := range g.Members {
		if old := m.Nodes[id]; old != nil && old.Leaving && old.Successor == n.ID {
			return 1
		}
	}
	return 0
}

// load returns how many replicas each node has.
func (m *Map) load() map[string]int {
	load := map[string]int{}
	for _, g := range m.Groups {
		for _, id := range g.Members {
			load[id]++
		}
	}
	return load
}

// mayHave reports whether a node can have a replica of a group. One that is away keeps the replica that it has.
func (m placer) mayHave(g *Group, n *Node) bool {
	return !n.Witness && !n.Leaving && (slices.Contains(g.Members, n.ID) || !n.Failed && !m.lost[n.ID] && g.mayReturn(n.ID))
}

// wanted returns the nodes that are to have the replicas of a group, so many or as many as there are.
func (m placer) wanted(g *Group, replicas int) []string {
	load := m.load()
	var left []*Node
	for _, id := range m.NodeIDs() {
		if n := m.Nodes[id]; m.mayHave(g, n) {
			left = append(left, n)
		}
	}
	zones := map[string]bool{}
	var wanted []string
	for len(wanted) < replicas && len(left) > 0 {
		best := slices.MinFunc(left, func(a, b *Node) int {
			return cmp.Or(
				compareBool(m.lost[a.ID], m.lost[b.ID]), // nobody else is there: its vote still counts
				compareBool(a.ID != g.Preferred, b.ID != g.Preferred),
				compareBool(zones[a.Zone], zones[b.Zone]),
				cmp.Compare(m.claim(g, b), m.claim(g, a)),
				compareBool(!slices.Contains(g.Members, a.ID), !slices.Contains(g.Members, b.ID)),
				cmp.Compare(load[a.ID], load[b.ID]),
				cmp.Compare(a.ID, b.ID))
		})
		if best.Zone != "" {
			zones[best.Zone] = true
		}
		wanted = append(wanted, best.ID)
		left = slices.DeleteFunc(left, func(n *Node) bool { return n == best })
	}
	return wanted
}

// Progress is how far a group has got with the members that the map gives it.
type Progress struct {
	Known   bool     // its leader has reported
	Settled bool     // there is nothing that it could do at the moment
	Removed []string // nodes whose earlier replica is still a member: they can't have another one before it is gone
}

// Place returns the next change that brings replicas and leaders to where they belong, nil if all are there. Only settled groups
// change, and replicas move only with even to nodes that have fewer. It is a pure function.
func (m *Map) Place(lost map[string]bool, standing func(group uint32) Progress, even bool) *Members {
	return placer{m, lost}.place(Replicas, standing, even)
}

func (m placer) place(replicas int, standing func(group uint32) Progress, even bool) *Members {
	homes, all := 0, true // homes are nodes that could have replicas now or before long
	plain := true         // no node is a better place than another
	for id, n := range m.Nodes {
		plain = plain && n.Zone == "" && n.Of == "" && !n.Leaving
		if !n.Leaving && !n.Witness && !m.lost[id] {
			homes++
		}
	}
	for _, id := range m.movable() {
		g := m.Groups[id]
		st := standing(id)
		if all = all && st.Settled && len(st.Removed) == 0; !st.Settled {
			continue
		}
		if plain && len(st.Removed) == 0 && m.isPlaced(g, replicas) {
			continue
		}
		away := map[string]bool{}
		maps.Copy(away, m.lost)
		for _, node := range st.Removed {
			away[node] = true
		}
		want := placer{m.Map, away}.wanted(g, replicas)
		if len(want) < min(homes, replicas, len(g.Members)) {
			continue // until those come back that could take the places
		}
		if next := step(g.Members, want); next != nil {
			return &Members{Group: id, Nodes: next, Preferred: m.successorOfLost(g, next)}
		}
	}
	if !all {
		return nil
	}
	arrange := m.evenLeaders
	if m.Placement == Dense {
		arrange = m.gatherLeaders
	}
	if ch := arrange(even); ch != nil || !even {
		return ch
	}
	return m.evenReplicas()
}

// isPlaced reports whether a group has the members that wanted would return, where no node is a better place than another. It spares a look at all nodes
// for each group.
func (m placer) isPlaced(g *Group, replicas int) bool {
	return len(g.Members) == replicas && slices.Contains(g.Members, g.Preferred) &&
		!slices.ContainsFunc(g.Members, func(id string) bool { return m.Nodes[id] == nil || m.lost[id] || m.Nodes[id].Witness })
}

// step returns the members of a group that has come one step nearer to those that it should have, nil if they are the same.
func step(have, want []string) []string {
	next := slices.Clone(have)
	wanted := func(id string) bool { return slices.Contains(want, id) }
	for _, id := range want {
		if slices.Contains(have, id) {
			continue
		}
		if len(next) < len(want) { // it lacks one
			next = append(next, id)
			continue
		}
		next[slices.IndexFunc(next, func(old string) bool { return !wanted(old) })] = id
		return next
	}
	if len(next) > len(want) {
		next = slices.DeleteFunc(next, func(id string) bool { return !wanted(id) })
	}
	if len(next) == len(have) {
		return nil
	}
	return next
}

// successorOfLost returns who is to lead a group instead of the preferred node if that has lost its replica for good, "" if it hasn't.
func (m placer) successorOfLost(g *Group, members []string) string {
	if !m.lost[g.Preferred] || slices.Contains(members, g.Preferred) {
		return ""
	}
	after := m.Clone()
	after.Groups[g.ID].Members = members
	return after.successor(after.Groups[g.ID])
}

// evenLeaders gives a group from a node that is to lead at least two more than another one to that one, with move also if that has no replica
// of it yet. A group with slots only goes where they make up for a difference: operators give nodes as many slots as others, in groups of any
// size, and would find them elsewhere a moment later.
func (m placer) evenLeaders(move bool) *Members {
	leads, busy, has := map[string]int{}, slotsToCome(m.Map), map[string]int{}
	for id, n := range m.Nodes {
		if n.mayLead() && !m.lost[id] {
			leads[id] = 0
		}
	}
	for id, g := range m.Groups {
		has[g.Preferred] += busy[id]
		if _, ok := leads[g.Preferred]; ok && (busy[id] > 0 || m.Placement == Unplaced) {
			leads[g.Preferred]++
		}
	}
	if len(leads) == 0 || spread(leads) < 2 {
		return nil
	}
	nodes := m.NodeIDs()
	for _, member := range []bool{true, false} { // who has no replica of the group needs a copy of it first
		var best *Members
		most := 1
		for _, id := range m.movable() {
			g := m.Groups[id]
			if busy[id] == 0 && m.Placement != Unplaced {
				continue
			}
			for _, to := range nodes {
				less, ok := leads[to]
				if busy[id] > 0 && has[g.Preferred]-has[to] <= busy[id] {
					continue
				}
				if more := leads[g.Preferred] - less; ok && more > most && member == slices.Contains(g.Members, to) && m.mayHave(g, m.Nodes[to]) {
					best, most = &Members{Group: id, Nodes: g.Members, Preferred: to}, more
				}
			}
		}
		if best != nil || !move {
			return best
		}
	}
	return nil
}

// spread returns how much more the node with the most has than that with the least.
func spread(counts map[string]int) int {
	all := slices.Collect(maps.Values(counts))
	return slices.Max(all) - slices.Min(all)
}

// evenReplicas gives a replica from a node that has at least two more than another one to that one.
func (m placer) evenReplicas() *Members {
	load, nodes := m.load(), m.NodeIDs()
	least := len(m.Groups)
	for _, id := range nodes {
		least = min(least, load[id])
	}
	var best *Members
	most := 1
	for _, id := range m.movable() {
		g := m.Groups[id]
		for i, from := range g.Members {
			if old := m.Nodes[from]; from == g.Preferred || old == nil || old.Failed || m.claim(g, old) > 0 || load[from]-least <= most {
				continue
			}
			for _, to := range nodes {
				n := m.Nodes[to]
				if more := load[from] - load[to]; more <= most || n.Failed || slices.Contains(g.Members, to) || !m.mayHave(g, n) {
					continue
				}
				nodes := slices.Clone(g.Members)
				nodes[i] = to
				if m.zones(nodes) >= m.zones(g.Members) {
					best, most = &Members{Group: id, Nodes: nodes}, load[from]-load[to]
				}
			}
		}
	}
	return best
}

// zones returns in how many zones nodes are.
func (m *Map) zones(nodes []string) int {
	zones := map[string]bool{}
	for _, id := range nodes {
		if n := m.Nodes[id]; n != nil && n.Zone != "" {
			zones[n.Zone] = true
		}
	}
	return len(zones)
}

// compareBool puts false first.
func compareBool(a, b bool) int {
	switch {
	case a == b:
		return 0
	case b:
		return -1
	}
	return 1
}

// LeaderWanted returns the node that is to lead a group as things are: the preferred one, or while that has failed one of its
// replicas. nil: whoever does.
func (m *Map) LeaderWanted(g *Group) *Node {
	up := func(n *Node) bool {
		return n != nil && !n.Failed && !n.Leaving && slices.Contains(g.Members, n.ID)
	}
	if p := m.Nodes[g.Preferred]; up(p) {
		return p
	}
	for _, id := range m.NodeIDs() {
		if n := m.Nodes[id]; up(n) && n.Of != "" && n.Of == g.Preferred {
			return n
		}
	}
	return nil
}

// MasterOf returns the master that a node replicates, nil for one that is a master itself. A replica that leads in the place of
// its master is one.
func (m *Map) MasterOf(n *Node) *Node {
	if n.Of == "" {
		return nil
	}
	for id, g := range m.Groups {
		if g.Leader == n.ID && len(m.RangesOf(id)) > 0 {
			return nil
		}
	}
	of := m.Nodes[n.Of]
	if g := m.HomeOf(n.Of); g != nil {
		if leader := m.Nodes[g.Leader]; leader != nil && !leader.Failed && (leader.ID == n.Of || leader.Of == n.Of) {
			return leader
		}
	}
	return of
}

// ReplicasOf returns the replicas of a master, sorted by ID.
func (m *Map) ReplicasOf(master string) (all []*Node) {
	for _, id := range m.NodeIDs() {
		if n := m.Nodes[id]; id != master && n.Of != "" {
			if of := m.MasterOf(n); of != nil && of.ID == master {
				all = append(all, n)
			}
		}
	}
	return all
}
