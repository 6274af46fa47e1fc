package slots

import (
	"cmp"
	"maps"
	"slices"
)

// This file decides which nodes host each shard's replicas. In order of priority, it chooses the
// preferred primary, nodes in zones that the shard does not use yet, replica nodes of that primary
// (CLUSTER REPLICATE), current members, and the least loaded nodes. Zones outrank configured roles
// because a whole zone can fail.
//
// Moving a replica copies its data. A shard therefore replaces one replica at a time, and load is
// rebalanced only between nodes whose counts differ by at least two.

// placer computes the next placement change. lost holds the nodes that have been down for so long
// that their replicas should be replaced.
type placer struct {
	*Map
	lost map[string]bool
}

// affinity returns 1 if a node is a replica of the shard's preferred primary or the designated
// successor of a leaving member, and 0 otherwise.
func (m placer) affinity(g *Group, n *Node) int {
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

// mayHave reports whether a node may host a replica of a shard. A node that is down may keep its
// replica, but gets no new one.
func (m placer) mayHave(g *Group, n *Node) bool {
	return !n.Witness && !n.Leaving && (slices.Contains(g.Members, n.ID) || !n.Failed && !m.lost[n.ID] && g.mayReturn(n.ID))
}

// wanted returns the best nodes for a shard's replicas, or all eligible ones if there are too few.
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
				// A lost member stays only if no node can replace it.
				compareBool(m.lost[a.ID], m.lost[b.ID]),
				compareBool(a.ID != g.Preferred, b.ID != g.Preferred),
				compareBool(zones[a.Zone], zones[b.Zone]),
				cmp.Compare(m.affinity(g, b), m.affinity(g, a)),
				compareBool(!slices.Contains(g.Members, a.ID), !slices.Contains(g.Members, b.ID)),
				compareBool(a.Failed, b.Failed),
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

// Progress describes how far a shard has got in adopting the membership that the map assigns to it.
type Progress struct {
	Known   bool     // its leader has reported
	Settled bool     // it can make no further membership change at present
	Removed []string // nodes that cannot rejoin yet, because their old replica is still a member
}

// Place returns the next change toward the desired placement of replicas and primaries, or nil.
// Only settled shards change. Replicas are moved for load balancing only if even is set. Place is a
// pure function.
func (m *Map) Place(lost map[string]bool, progress func(group uint32) Progress, even bool) *Members {
	return placer{m, lost}.place(Replicas, progress, even)
}

func (m placer) place(replicas int, progress func(group uint32) Progress, even bool) *Members {
	eligible, all := 0, true // eligible counts the nodes that can host replicas now or soon.
	uniform := true          // No zones, replica roles or drains affect the choice.
	for id, n := range m.Nodes {
		uniform = uniform && n.Zone == "" && n.Of == "" && !n.Leaving
		if !n.Leaving && !n.Witness && !m.lost[id] {
			eligible++
		}
	}
	for _, id := range m.movable() {
		g := m.Groups[id]
		st := progress(id)
		if all = all && st.Settled && len(st.Removed) == 0; !st.Settled {
			continue
		}
		if uniform && len(st.Removed) == 0 && m.isPlaced(g, replicas) {
			continue
		}
		away := map[string]bool{}
		maps.Copy(away, m.lost)
		for _, node := range st.Removed {
			away[node] = true
		}
		want := placer{m.Map, away}.wanted(g, replicas)
		if len(want) < min(eligible, replicas, len(g.Members)) {
			continue // Wait for eligible nodes to return, instead of shrinking the shard.
		}
		if next := step(g.Members, want); next != nil {
			return &Members{Group: id, Nodes: next, Preferred: m.successorOfLost(g, next)}
		}
	}
	if !all {
		return nil
	}
	arrange := m.balanceLeaders
	if m.Placement == Dense { // This policy gathers the primaries on one node.
		arrange = m.gatherLeaders
	}
	if ch := arrange(even); ch != nil || !even {
		return ch
	}
	return m.balanceReplicas()
}

// isPlaced reports whether a shard already has the members that wanted would return, provided that
// there are no zones, replica roles or drains. It avoids scanning all nodes for each shard.
func (m placer) isPlaced(g *Group, replicas int) bool {
	return len(g.Members) == replicas && slices.Contains(g.Members, g.Preferred) &&
		!slices.ContainsFunc(g.Members, func(id string) bool { return m.Nodes[id] == nil || m.lost[id] || m.Nodes[id].Witness })
}

// step returns the next membership on the way from have to want, or nil if they are equal. It
// replaces at most one member, but may add or remove several to reach the wanted size.
func step(have, want []string) []string {
	next := slices.Clone(have)
	wanted := func(id string) bool { return slices.Contains(want, id) }
	for _, id := range want {
		if slices.Contains(have, id) {
			continue
		}
		if len(next) < len(want) { // The shard has too few members.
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

// successorOfLost returns a new preferred primary if the current one is lost and not among members.
// Otherwise, it returns "".
func (m placer) successorOfLost(g *Group, members []string) string {
	if !m.lost[g.Preferred] || slices.Contains(members, g.Preferred) {
		return ""
	}
	after := m.Clone()
	after.Groups[g.ID].Members = members
	return after.successor(after.Groups[g.ID])
}

// balanceLeaders returns a change that moves a shard's preferred primary to a node with at least
// two shards fewer, or nil. Unless move is set, that node must already have a replica of the shard.
//
// A shard with slots moves only if that also narrows the difference in slots between the two nodes.
// Operators balance nodes by slots, in shards of any size, and placement must not undo their work.
func (m placer) balanceLeaders(move bool) *Members {
	leads, busy, has := map[string]int{}, plannedSlotCounts(m.Map), map[string]int{}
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
	for _, member := range []bool{true, false} { // Members come first, as they need no copy of the data.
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

// spread returns the difference between the highest and the lowest count.
func spread(counts map[string]int) int {
	all := slices.Collect(maps.Values(counts))
	return slices.Max(all) - slices.Min(all)
}

// balanceReplicas returns a change that moves a replica to a node with at least two replicas fewer,
// or nil. It never reduces the number of a shard's zones. If a member is down, that member gives up
// its replica instead, so that the copy restores the shard's redundancy.
func (m placer) balanceReplicas() *Members {
	load, nodes := m.load(), m.NodeIDs()
	least := len(m.Groups)
	for _, id := range nodes {
		least = min(least, load[id])
	}
	var best *Members
	most := 1
	for _, id := range m.movable() {
		g := m.Groups[id]
		down := slices.IndexFunc(g.Members, func(id string) bool { return m.Nodes[id] != nil && m.Nodes[id].Failed })
		if down >= 0 && g.Members[down] == g.Preferred {
			continue // It keeps its replica until it is lost, and the shard needs the others.
		}
		for i, from := range g.Members {
			if old := m.Nodes[from]; from == g.Preferred || old == nil || old.Failed || m.affinity(g, old) > 0 || load[from]-least <= most {
				continue
			}
			for _, to := range nodes {
				n := m.Nodes[to]
				if more := load[from] - load[to]; more <= most || n.Failed || slices.Contains(g.Members, to) || !m.mayHave(g, n) {
					continue
				}
				nodes := slices.Clone(g.Members)
				if down >= 0 {
					nodes[down] = to
				} else {
					nodes[i] = to
				}
				if m.zones(nodes) >= m.zones(g.Members) {
					best, most = &Members{Group: id, Nodes: nodes}, load[from]-load[to]
				}
			}
		}
	}
	return best
}

// zones counts the distinct zones of nodes.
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

// LeaderWanted returns the node that should lead a shard now: the preferred primary or, if that is
// unavailable, one of its replica nodes. It returns nil if any leader will do.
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

// MasterOf returns the master that a node replicates, or nil if the node is a master. These are the
// roles of Redis Cluster, which commands such as CLUSTER NODES report. Node.Of is the configured
// master, but the roles follow failovers: a replica node that currently leads a shard with slots
// counts as a master.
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

// Standbys returns the nodes that act as additional replicas while one node leads every shard: the
// others that store all shards and are not its replicas anyway. Clients would otherwise know no
// address for the time after its failure, because redis-py forgets the nodes that CLUSTER SLOTS omits.
func (m *Map) Standbys() (all []*Node) {
	var primary *Node
	stored, shards := map[string]int{}, 0
	for id, g := range m.Groups {
		if len(m.RangesOf(id)) == 0 {
			continue
		}
		leader := m.LeaderOf(g)
		if leader == nil || primary != nil && leader != primary {
			return nil
		}
		primary = leader
		shards++
		for _, member := range g.Members {
			stored[member]++
		}
	}
	for _, id := range m.NodeIDs() {
		if n := m.Nodes[id]; primary != nil && n != primary && stored[id] == shards && m.MasterOf(n) != primary {
			all = append(all, n)
		}
	}
	return all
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
