package vector

// This file takes removed vectors out of the HNSW search graph, whose regular nodes are called
// members. A node can be retired, which releases its memory for reuse, only when nothing links to
// it any more.
//
// A removed member becomes a tombstone, which searches traverse but do not return. Once there are
// enough tombstones, a sweep visits every node, replaces its links to them, and then retires them.
// Unlinking each node at once would need lists of inbound links, which double the graph's memory
// and have no bound on their length.

// sweepRatio starts a sweep when at least one in that many nodes is a tombstone.
const sweepRatio = 32

// sweep is the state of the running sweep.
type sweep struct {
	batch  []ID // the tombstones to retire, oldest first; empty between sweeps
	cursor ID   // the next node to visit, or none after the last
}

// remove takes a claimed slot out of the graph. It calls retire if the slot is unreachable already.
func (g *graph) remove(id ID, retire func(ID)) {
	n := g.node(id)
	if n.role == duplicate {
		g.removeDuplicate(id)
		retire(id)
		return
	}
	n.role = tombstone
	g.tombstones = append(g.tombstones, id)
	if g.byHash[n.hash] == id {
		delete(g.byHash, n.hash)
	}
	for _, to := range g.appendNeighbours(nil, id, 0) {
		g.node(to).inbound--
	}
	g.changes.Add(1)
	g.promoteDuplicate(id)
}

// sweepStep visits one node or retires one tombstone. It returns false if no sweep is due.
func (g *graph) sweepStep(retire func(ID)) bool {
	s := &g.sweep
	if len(s.batch) == 0 && !g.startSweep() {
		return false
	}
	if s.cursor = g.next(linked, s.cursor); s.cursor != none {
		g.sweepNode(s.cursor)
		s.cursor++
		return true
	}
	id := s.batch[0]
	if s.batch = s.batch[1:]; len(s.batch) == 0 {
		s.batch = nil
	}
	g.unmark(linked, id)
	g.upper.Delete(id)
	g.size.Add(-1)
	retire(id)
	return true
}

func (g *graph) startSweep() bool {
	if n := int64(len(g.tombstones)); n == 0 || n*sweepRatio < g.size.Load() {
		return false
	}
	g.sweep, g.tombstones = sweep{batch: g.tombstones}, nil
	for _, id := range g.sweep.batch {
		g.node(id).role = expiring
	}
	return true
}

// sweepNode ensures that a node that outlasts the sweep has no link to an expiring node.
func (g *graph) sweepNode(id ID) {
	switch g.node(id).role {
	case member:
		for layer := range g.level(id) + 1 {
			g.bypassTombstones(id, layer)
		}
		g.ensureInbound(id)
	case tombstone:
		for layer := range g.level(id) + 1 {
			links := g.links(id, layer)
			for i := range links {
				if to := links[i].get(); to != none && g.node(to).role == expiring {
					links[i].set(none)
				}
			}
		}
	}
}

// bypassTombstones repairs a member if it links to tombstones in the layer.
func (g *graph) bypassTombstones(id ID, layer int) {
	var candidates []ID
	links, lost := g.links(id, layer), 0
	for i := range links {
		if to := links[i].get(); to != none && !g.isMember(to) {
			candidates = g.appendNeighbours(candidates, to, layer)
			lost++
		}
	}
	if lost > 0 {
		g.repair(id, layer, lost, candidates)
	}
}
