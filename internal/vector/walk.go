package vector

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

// start resets the walk and sets the nodes at which it begins.
func (w *walk) start(seeds ...ID) {
	w.beam, w.frontier, w.batch = w.beam[:0], w.frontier[:0], w.batch[:0]
	w.seen.reset()
	for _, id := range seeds {
		if w.seen.add(id) {
			w.batch = append(w.batch, id)
		}
	}
}

// run fills the beam with up to ef nodes near p. It stops early if step returns false.
func (w *walk) run(g *graph, p point, layer, ef int, judge func(Hit) verdict, step func() bool) {
	for {
		for _, id := range w.batch {
			if !step() {
				return
			}
			hit := g.measure(p, id)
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
		}
	}
}

// descend moves greedily from entry toward p through the layers above the given one.
func (w *walk) descend(g *graph, p point, entry ID, layer int, step func() bool) ID {
	for l := g.level(entry); l > layer; l-- {
		w.start(entry)
		w.run(g, p, l, 1, func(Hit) verdict { return collect }, step)
		if len(w.beam) > 0 {
			entry = w.beam[0].ID
		}
	}
	return entry
}

func always() bool { return true }
