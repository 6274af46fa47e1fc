package slots

import (
	"errors"
	"fmt"
	"slices"
)

// Follow has a node be the replica of another one, or a master again.
type Follow struct {
	Node string `json:"node"`
	Of   string `json:"of"` // "": of nobody
	// Lead has the node take the other's place, whose replica that one becomes: CLUSTER FAILOVER.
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

// promote gives a replica the groups of its master, whose replica that one becomes.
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

// drop deletes a group without slots of a map that isn't published yet. Its number isn't used again.
func (m *Map) drop(group uint32) {
	for id := range m.Groups {
		m.Last = max(m.Last, id)
	}
	delete(m.Groups, group)
	for _, mv := range m.Moves {
		if mv.To == group && mv.Ended == 0 {
			m.end(mv, "failed", "the node to which the slots went serves none any more")
		}
	}
}

// Leave has a node give up its replicas, which others get first.
type Leave struct {
	Node      string `json:"node"`
	Stay      bool   `json:"stay,omitempty"`      // it gets replicas again after all
	Keep      bool   `json:"keep,omitempty"`      // it stays in the cluster without replicas; else it is removed once it has none
	By        string `json:"by,omitempty"`        // the node that gets its replicas and groups; "": any
	OneServer bool   `json:"oneServer,omitempty"` // plain mode: an odd number of nodes votes, and those who vote here have the data
}

// leave has a node give up its replicas. Groups that it was to lead go to others; those without slots are deleted.
func (m *Map) leave(l *Leave) (*Map, error) {
	n := m.Nodes[l.Node]
	switch {
	case n == nil && slices.Contains(m.Gone, l.Node):
		return nil, nil // redis-cli asks all nodes, some of which don't know yet that it has left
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
	heir := l.By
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
			heir = g.Preferred
		}
	}
	for id, other := range next.Nodes {
		if id == heir {
			other.Of = ""
		} else if other.Of == n.ID {
			other.Of = heir
		}
	}
	if l.By != "" && n.Of != "" && n.Of != l.By && next.HomeOf(l.By) == nil {
		next.Nodes[l.By].Of = n.Of
	}
	return next, nil
}

// mayLeave returns why a node can't give up its replicas.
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
	heir := m.Nodes[by]
	switch need := min(Replicas, others)/2 + 1; {
	case others == 0:
		return fmt.Errorf("node %s is the last one", n.ID)
	case up < need:
		return fmt.Errorf("without node %s only %d reachable nodes would remain, but its shards need %d", n.ID, up, need)
	case by == "":
	case heir == nil:
		return fmt.Errorf("no node %s", by)
	case by == n.ID:
		return errors.New("a node cannot replace itself")
	case heir.Failed:
		return fmt.Errorf("node %s is down", by)
	case heir.Leaving || heir.Witness:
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
			need = min((len(g.Members)+1)/2, 3)
		}
		if up < need {
			return fmt.Errorf("shard %d has %d of its %d replicas and needs %d: the disk of node %s may have the only copy of acknowledged writes",
				id, up, len(g.Members), need, n.ID)
		}
	}
	return nil
}

// successor returns who is to lead a group in the place of the preferred node: one of its replicas, or else the node with a replica of
// the group that has fewest groups.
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

// Holds returns the number of a group of which a node is to have a replica, 0 if there is none.
func (m *Map) Holds(node string) uint32 {
	for _, id := range m.GroupIDs() {
		if slices.Contains(m.Groups[id].Members, node) {
			return id
		}
	}
	return 0
}

// rememberedGone is how many removed nodes the map names.
const rememberedGone = 256

// remove deletes a node that has no replica any more, or notes that of one that stays.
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
	delete(next.Nodes, id)
	for _, g := range next.Groups {
		if g.Leader == id {
			g.Leader = ""
		}
	}
	for _, other := range next.Nodes {
		if other.Successor == id {
			other.Successor = ""
		}
	}
	if next.Gone = append(next.Gone, id); len(next.Gone) > rememberedGone {
		next.forgetRemoved(next.Gone[0])
		next.Gone = next.Gone[1:]
	}
	return next, nil
}
