package slots

import (
	"errors"
	"fmt"
	"slices"
)

// This file applies the changes of the slot map that alter a node's role or remove it, for CLUSTER
// REPLICATE, FAILOVER and FORGET. Master and replica are the node roles that Redis clients see, and
// a shard's preferred primary is the node that should lead its Raft group. The map records only the
// desired placement, and the nodes move data and leadership afterwards. Each change returns the
// next map, or nil if it has no effect.

// Follow is a change that makes a node a replica of another node (CLUSTER REPLICATE), or a master
// again.
type Follow struct {
	Node string `json:"node"`
	Of   string `json:"of"` // the master, or "" for none
	// Lead swaps the roles of the node and its master (CLUSTER FAILOVER).
	Lead bool `json:"lead,omitempty"`
}

func (m *Map) follow(f *Follow) (*Map, error) {
	n, of := m.Nodes[f.Node], m.Nodes[f.Of]
	switch {
	case n == nil:
		return nil, fmt.Errorf("no node %s", f.Node)
	case f.Lead:
		return m.promote(n)
	case f.Of != "" && of == nil:
		return nil, fmt.Errorf("no node %s", f.Of)
	case n.Of == f.Of:
		return nil, nil
	case f.Of == f.Node:
		return nil, fmt.Errorf("node %s can't be its own replica", f.Node)
	case of != nil && of.Of != "":
		return nil, fmt.Errorf("node %s is a replica itself", f.Of)
	}
	next := m.Clone()
	next.Epoch++
	if f.Of != "" {
		for _, id := range m.GroupIDs() {
			if m.Groups[id].Preferred != f.Node {
				continue
			}
			if len(m.RangesOf(id)) > 0 {
				return nil, fmt.Errorf("node %s serves slots", f.Node)
			}
			next.drop(id)
		}
		for _, other := range next.Nodes {
			if other.Of == f.Node {
				other.Of = f.Of
			}
		}
	}
	next.Nodes[f.Node].Of = f.Of
	return next, nil
}

// promote makes a replica node the preferred primary of its master's shards. The former master and
// its other replicas become replicas of n.
func (m *Map) promote(n *Node) (*Map, error) {
	if n.Of == "" {
		return nil, nil
	}
	next := m.Clone()
	next.Epoch++
	master := n.Of
	for _, g := range next.Groups {
		if g.Preferred == master {
			g.Preferred = n.ID
		}
	}
	for _, other := range next.Nodes {
		if other.Of == master {
			other.Of = n.ID
		}
	}
	next.Nodes[n.ID].Of = ""
	if old := next.Nodes[master]; old != nil {
		old.Of = n.ID
	}
	return next, nil
}

// drop deletes a shard and fails the migrations to it. Its ID is never reused. It modifies m, which
// must be a copy that no reader has seen yet (unpublished).
func (m *Map) drop(group uint32) {
	for id := range m.Groups {
		m.Last = max(m.Last, id)
	}
	delete(m.Groups, group)
	for _, mv := range slices.Clone(m.Moves) { // end deletes from m.Moves.
		if mv.To == group && mv.Ended == 0 {
			m.end(mv, "failed", "the node to which the slots went serves none any more")
		}
	}
}

// Leave is a change that drains a node: its replicas are copied to other nodes and then removed.
type Leave struct {
	Node string `json:"node"`
	Stay bool   `json:"stay,omitempty"` // cancels the drain
	Keep bool   `json:"keep,omitempty"` // keeps the drained node in the cluster
	By   string `json:"by,omitempty"`   // the node that takes over, or "" for any
	// OneServer is set in plain (non-cluster) mode. There, the initial shard (FirstGroup) is never
	// deleted, and some of its members may have no vote.
	OneServer bool `json:"oneServer,omitempty"`
}

// leave starts or cancels a drain. The shards of which the node is the preferred primary get
// another one, or are deleted if they have no slots.
func (m *Map) leave(l *Leave) (*Map, error) {
	n := m.Nodes[l.Node]
	switch {
	case n == nil && slices.Contains(m.Gone, l.Node):
		return nil, nil // redis-cli repeats the request on nodes that may have an outdated map.
	case n == nil:
		return nil, fmt.Errorf("no node %s", l.Node)
	case l.Stay && !n.Leaving, !l.Stay && n.Leaving && n.Stays == l.Keep && n.Successor == l.By:
		return nil, nil
	}
	next := m.Clone()
	next.Epoch++
	left := next.Nodes[n.ID]
	left.Leaving, left.Stays, left.Drained, left.Successor = !l.Stay, l.Keep && !l.Stay, false, l.By
	if l.Stay {
		left.Successor = ""
		return next, nil
	}
	if err := m.mayLeave(n, l); err != nil {
		return nil, err
	}
	successor := l.By
	for _, id := range m.GroupIDs() {
		g := next.Groups[id]
		switch {
		case g.Preferred != n.ID:
		case len(m.RangesOf(id)) == 0 && len(next.Groups) > 1 && !(l.OneServer && id == FirstGroup):
			next.drop(id)
		case l.By != "":
			g.Preferred = l.By
		default:
			g.Preferred = next.successor(g)
			successor = g.Preferred
		}
	}
	// The successor becomes a master, and takes over the replicas of the leaving node. Without a
	// successor, they become masters.
	for id, other := range next.Nodes {
		if id == successor {
			other.Of = ""
		} else if other.Of == n.ID {
			other.Of = successor
		}
	}
	// A node that replaces a replica node follows the same master, unless it is itself the
	// preferred primary of a shard.
	if l.By != "" && n.Of != "" && n.Of != l.By && next.HomeOf(l.By) == nil {
		next.Nodes[l.By].Of = n.Of
	}
	return next, nil
}

// mayLeave returns an error if a node cannot be drained safely.
func (m *Map) mayLeave(n *Node, l *Leave) error {
	by := l.By
	others, up := 0, 0
	for id, other := range m.Nodes {
		if id == n.ID || other.Leaving || other.Witness {
			continue
		}
		if others++; !other.Failed {
			up++
		}
	}
	successor := m.Nodes[by]
	switch need := min(Replicas, others)/2 + 1; {
	case others == 0:
		return fmt.Errorf("node %s is the last one", n.ID)
	case up < need:
		return fmt.Errorf("without node %s only %d reachable nodes would remain, but its shards need %d", n.ID, up, need)
	case by == "":
	case successor == nil:
		return fmt.Errorf("no node %s", by)
	case by == n.ID:
		return errors.New("a node cannot replace itself")
	case successor.Failed:
		return fmt.Errorf("node %s is down", by)
	case successor.Leaving || successor.Witness:
		return fmt.Errorf("node %s does not accept replicas", by)
	}
	for _, id := range m.GroupIDs() {
		g := m.Groups[id]
		if !slices.Contains(g.Members, n.ID) {
			continue
		}
		up := 0
		for _, member := range g.Members {
			if node := m.Nodes[member]; node != nil && !node.Failed {
				up++
			}
		}
		need := len(g.Members)/2 + 1
		if l.OneServer {
			// This is a majority of the voters, not of the members. FirstGroup is on every node,
			// but has only 1, 3 or 5 voters: the most that the number of nodes allows.
			need = min((len(g.Members)+1)/2, 3)
		}
		if up < need {
			return fmt.Errorf("shard %d has %d of its %d replicas and needs %d: the disk of node %s may have the only copy of acknowledged writes",
				id, up, len(g.Members), need, n.ID)
		}
	}
	return nil
}

// successor chooses a new preferred primary for a shard, or returns "". It favors a replica node of
// the current one, and otherwise the member that is the preferred primary of the fewest shards.
// Non-members, replicas of other masters and failed nodes come last, in that order.
func (m *Map) successor(g *Group) string {
	groups := map[string]int{}
	for _, other := range m.Groups {
		groups[other.Preferred]++
	}
	best, least := "", 0
	for _, id := range m.NodeIDs() {
		n := m.Nodes[id]
		if n.Leaving || n.Witness || id == g.Preferred {
			continue
		}
		cost := 4 * groups[id]
		if n.Of == g.Preferred {
			cost = -2
		} else if n.Of != "" {
			cost += 1 << 20
		}
		if n.Failed {
			cost += 1 << 21
		}
		if !slices.Contains(g.Members, id) {
			cost += 1 << 19 // it needs a copy of the data first
		}
		if best == "" || cost < least {
			best, least = id, cost
		}
	}
	return best
}

// Holds returns the ID of a shard that has node as a member, or 0 if there is none.
func (m *Map) Holds(node string) uint32 {
	for _, id := range m.GroupIDs() {
		if slices.Contains(m.Groups[id].Members, node) {
			return id
		}
	}
	return 0
}

// rememberedGone limits the length of Map.Gone, which lists the IDs of removed nodes so that they
// cannot join again.
const rememberedGone = 256

// remove completes a drain. It deletes the node, or marks it as drained if it stays in the cluster.
func (m *Map) remove(id string) (*Map, error) {
	n := m.Nodes[id]
	switch {
	case n == nil:
		return nil, nil
	case !n.Leaving:
		return nil, fmt.Errorf("node %s hasn't left", id)
	case m.Holds(id) != 0:
		return nil, fmt.Errorf("node %s still has a replica of shard %d", id, m.Holds(id))
	}
	next := m.Clone()
	if n.Stays {
		next.Nodes[id].Drained = true
		return next, nil
	}
	next.Epoch++
	next.retire(id)
	return next, nil
}

// retire deletes a node, and leaves the record from which it learns that if it returns. It changes m,
// which must not be published yet.
func (m *Map) retire(id string) {
	delete(m.Nodes, id)
	for _, g := range m.Groups {
		if g.Leader == id {
			g.Leader = ""
		}
	}
	for _, other := range m.Nodes {
		if other.Successor == id {
			other.Successor = ""
		}
	}
	if m.Gone = append(m.Gone, id); len(m.Gone) > rememberedGone {
		m.forgetRemoved(m.Gone[0])
		m.Gone = m.Gone[1:]
	}
}
