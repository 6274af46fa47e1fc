package vector

// Removing vectors from the HNSW graph breaks the paths along which searches reach the others. This
// file gives the remaining nodes (members) new links in place of those to removed ones
// (tombstones).
//
// A node that loses a few neighbours picks replacements among their neighbours, which costs a small
// fraction of a search. A node that loses half or more searches the layer again, because its
// surroundings may have become disconnected. So does any node in an upper layer, where a lost link
// may be the only route to a distant cluster.

// repair replaces the lost links of a member and drops its links to tombstones. The candidates are
// the neighbours of the lost nodes, and may include repetitions, tombstones and none.
func (g *graph) repair(id ID, layer, lost int, candidates []ID) {
	var replacements []Hit
	if remaining := g.measureNeighbours(nil, id, layer); layer == 0 && lost < len(remaining) {
		replacements = g.pickReplacements(id, remaining, lost, candidates)
	} else {
		replacements = g.findNeighbours(id, layer)
	}
	links := g.links(id, layer)
	for i := range links {
		if to := links[i].get(); to != none && !g.isMember(to) {
			g.setLink(&links[i], none, layer)
		}
	}
	g.connect(id, layer, replacements)
	g.changes.Add(1)
}

// pickReplacements returns up to lost candidates that the remaining neighbours do not cover.
func (g *graph) pickReplacements(id ID, remaining []Hit, lost int, candidates []ID) []Hit {
	seen := &g.walk.seen
	seen.reset()
	seen.add(id)
	for _, n := range remaining {
		seen.add(n.ID)
	}
	p, hits := g.point(id), make([]Hit, 0, len(candidates))
	for _, c := range candidates {
		if g.isMember(c) && seen.add(c) {
			hits = append(hits, g.measure(p, c))
		}
	}
	sortHits(remaining) // near neighbours are the most likely to cover a candidate
	return g.selectDiverse(remaining, hits, len(remaining)+lost)[len(remaining):]
}
