package vector

import "unsafe"

// This file traverses the layered HNSW graph toward a point, both to answer nearest-neighbour
// queries and to find the neighbours of a vector that the background worker inserts. "The paper" is
// Malkov and Yashunin's description of HNSW (see doc.go). ef is the number of candidates that a
// walk keeps: more take longer, but miss fewer neighbours.

// A verdict tells a walk what to do with a node that is near enough to matter.
type verdict uint8

const (
	collect  verdict = iota // add it to the beam and follow its links
	traverse                // only follow its links
	ignore
)

// A walk is a best-first search of one layer (algorithm 2 of the paper). Queries and the worker
// share it. The zero value is ready, and its buffers are reused.
type walk struct {
	beam     hitHeap // the nearest collected nodes
	frontier hitHeap // nodes to expand; distances are negated to put the nearest on top
	seen     idSet
	batch    []ID // seen, but not yet measured
}

// restart begins a new layer at the nodes of the beam.
func (w *walk) restart() {
	w.frontier, w.batch = w.frontier[:0], w.batch[:0]
	w.seen.reset()
	for _, hit := range w.beam {
		w.seed(hit.ID)
	}
	w.beam = w.beam[:0]
}

// seed adds a node at which the next run begins.
func (w *walk) seed(id ID) {
	if w.seen.add(id) {
		w.batch = append(w.batch, id)
	}
}

// run fills the beam with up to ef nodes near p. It stops early if step returns false.
func (w *walk) run(g *graph, p point, layer, ef int, judge func(Hit) verdict, step func() bool) {
	for {
		for i, id := range w.batch {
			if !step() {
				return
			}
			next := &p.blob[0]
			if i+1 < len(w.batch) {
				next = &g.blob(w.batch[i+1])[0]
			}
			hit := Hit{id, g.distanceAndPrefetch(p, g.point(id), next)}
			if !w.beam.admits(hit.Distance, ef) {
				continue
			}
			v := judge(hit)
			if v == collect {
				w.beam.keep(hit, ef)
			}
			if v != ignore {
				w.frontier.push(Hit{id, -hit.Distance})
			}
		}
		if len(w.frontier) == 0 {
			return
		}
		nearest := w.frontier.pop()
		if len(w.beam) == ef && -nearest.Distance > w.beam[0].Distance {
			return
		}
		w.expand(g, g.links(nearest.ID, layer))
	}
}

// expand makes the unseen targets of links the next batch. Prefetching them together overlaps their
// cache and TLB misses.
func (w *walk) expand(g *graph, links []link) {
	w.batch = w.batch[:0]
	for i := range links {
		if id := links[i].get(); id != none && w.seen.add(id) {
			w.batch = append(w.batch, id)
			prefetch(&g.blob(id)[0])
			if g.Metric == Cosine {
				prefetch((*byte)(unsafe.Pointer(&g.node(id).norm)))
			}
		}
	}
}

// descend prepares a run in the given layer by moving from entry toward p in the layers above it.
//
// The paper descends with a beam of one node. Among well-separated clusters, that often ends in
// the wrong one, and no ef smaller than the cluster helps. Here the beam grows with ef.
func (w *walk) descend(g *graph, p point, entry ID, layer, ef int, step func() bool) {
	w.beam = append(w.beam[:0], Hit{ID: entry})
	for l := g.level(entry); l > layer; l-- {
		w.restart()
		w.run(g, p, l, 1+ef/6, func(Hit) verdict { return collect }, step)
	}
	w.restart()
	w.seed(entry)
}

func always() bool { return true }
