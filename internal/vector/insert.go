package vector

import (
	"slices"

	"github.com/zeebo/xxh3"
)

// This file links a vector into the HNSW graph for approximate nearest-neighbour search. "The
// paper" is Malkov and Yashunin's description of HNSW (see doc.go). One background worker runs this
// code while searches read the graph. A slot stores one vector. A member is a regular node, a
// duplicate is chained to a member with the same vector, and a tombstone is a removed node that
// searches still traverse. A hole is an unused position in a node's array of links.

// insert adds a claimed slot to the graph.
func (g *graph) insert(id ID) {
	hash := xxh3.Hash(g.blob(id))
	if original := g.findOriginal(id, hash); original != none {
		g.addDuplicate(original, id)
		return
	}
	g.insertMember(id, hash)
}

// insertMember implements algorithm 1 of the paper. It links the bottom layer first, so that a
// concurrent search never descends through the new node into a layer where it has no links.
func (g *graph) insertMember(id ID, hash uint64) {
	g.ensureEntry()
	g.addMember(id, hash)
	g.changes.Add(1)
	entry := g.entry.get()
	if entry != none {
		for layer := range min(g.level(id), g.level(entry)) + 1 {
			g.connect(id, layer, g.findNeighbours(id, layer))
		}
	}
	if entry == none || g.level(id) > g.level(entry) {
		g.entry.set(id)
	}
}

// findNeighbours searches a layer for up to M members that id should link to. The result is valid
// until the worker's next walk.
func (g *graph) findNeighbours(id ID, layer int) []Hit {
	w, p, entry := &g.walk, g.point(id), g.entry.get()
	ef := max(g.EFConstruction, g.M)
	// The limit keeps the step short after a mass removal. The entry point is a seed so that the
	// walk finds a member even then.
	tombstonesLeft := 4 * ef
	w.descend(g, p, entry, layer, ef, always)
	w.seed(id)
	w.run(g, p, layer, ef, func(hit Hit) verdict {
		switch {
		case hit.ID == id:
			return traverse
		case g.isMember(hit.ID):
			return collect
		case tombstonesLeft > 0:
			tombstonesLeft--
			return traverse
		}
		return ignore
	}, always)
	return g.selectDiverse(w.beam[:0], w.beam, g.M)
}

// selectDiverse sorts the candidates and appends to selected those that lead in a new direction,
// until it has limit elements (algorithm 4 of the paper). selected may be candidates[:0].
func (g *graph) selectDiverse(selected, candidates []Hit, limit int) []Hit {
	sortHits(candidates)
	for _, c := range candidates {
		if len(selected) >= limit {
			break
		}
		if !g.covered(c, selected) {
			selected = append(selected, c)
		}
	}
	return selected
}

// covered reports whether a search can reach c through a nearer node that is already selected.
func (g *graph) covered(c Hit, selected []Hit) bool {
	p := g.point(c.ID)
	for _, s := range selected {
		if s.Distance > c.Distance {
			continue
		}
		// Without the second condition, parallel vectors would link only to each other.
		if d := g.distance(p, g.point(s.ID)); d < c.Distance || d == 0 && g.Metric == Cosine {
			return true
		}
	}
	return false
}

// connect links id and its new neighbours in both directions.
func (g *graph) connect(id ID, layer int, neighbours []Hit) {
	for _, n := range neighbours {
		g.addOrPrune(id, n, layer)
	}
	for _, n := range neighbours {
		g.addOrPrune(n.ID, Hit{id, n.Distance}, layer)
	}
	if layer == 0 {
		g.ensureInbound(id)
	}
}

// addOrPrune adds a link. If the array is full, a diverse subset of the old and new links remains.
func (g *graph) addOrPrune(from ID, to Hit, layer int) {
	if g.addLink(from, to.ID, layer) {
		return
	}
	links := g.links(from, layer)
	g.pruned = g.measureNeighbours(append(g.pruned[:0], to), from, layer)
	g.kept = g.selectDiverse(g.kept[:0], g.pruned, len(links))
	for i := range links {
		if !containsID(g.kept, links[i].get()) {
			g.setLink(&links[i], none, layer)
		}
	}
	if containsID(g.kept, to.ID) {
		g.addLink(from, to.ID, layer)
	}
	for _, old := range g.pruned {
		if layer == 0 && old.ID != to.ID {
			g.ensureInbound(old.ID)
		}
	}
}

// minInbound is the number of bottom-layer links that should lead to every member. With only one,
// two outliers could link to each other and be unreachable.
const minInbound = 2

// ensureInbound links to id from its nearest neighbours that have a hole, if too few links lead to
// it. The paper's pruning alone leaves some outliers unreachable. Under IP, short vectors are not
// near anything, so links to them would be wasted.
func (g *graph) ensureInbound(id ID) {
	n := g.node(id)
	if n.inbound >= minInbound || g.Metric == IP {
		return
	}
	neighbours := g.measureNeighbours(nil, id, 0)
	sortHits(neighbours)
	for i := 0; i < len(neighbours) && n.inbound < minInbound; i++ {
		g.addLink(neighbours[i].ID, id, 0)
	}
	// If all neighbours are full, try theirs.
	for i := 0; i < len(neighbours) && n.inbound == 0; i++ {
		for _, from := range g.appendNeighbours(nil, neighbours[i].ID, 0) {
			if from != id && g.isMember(from) && n.inbound < minInbound {
				g.addLink(from, id, 0)
			}
		}
	}
}

func containsID(hits []Hit, id ID) bool {
	return slices.ContainsFunc(hits, func(h Hit) bool { return h.ID == id })
}
