package vectorset

import (
	"runtime"

	"github.com/quorate/quorate/internal/vector"
)

// This file implements approximate nearest-neighbour search in a vector set (VSIM). A background
// worker updates the HNSW graph, so the version of the set that it has published may differ from
// the one being searched. A search therefore checks the graph's results against its own version. It
// also examines the elements that the published version lacks, and those that left the graph
// meanwhile.

// Search is like Scan, but may use the graph, and then miss near elements. A larger ef makes that
// less likely. It returns as many elements as Scan would, all from s and with exact distances.
func (s *Set) Search(q Query, ef int) []Match {
	const widestShare = 8 // A search for more than this fraction of a set visits most of it.
	h, width := s.handle.Load(), max(q.Count, ef)
	if h == nil || s.Len() < MinGraphLen || width > s.Len()/widestShare {
		return s.Scan(q)
	}
	defer runtime.KeepAlive(h)
	v, r := h.published.Load(), ranking{Query: q, space: s.space}
	if v.root == nil || !s.searchGraph(h.graph, &r, width) {
		return s.Scan(q)
	}
	for d := newDiff(v.root, s.root); !d.done(); {
		if _, added := d.step(); added != nil {
			r.offer(added)
		}
	}
	for last := h.published.Load(); v != last; v = v.next.Load() {
		for _, name := range v.removed {
			if e := s.Get(name); e != nil {
				r.offer(e)
			}
		}
	}
	if matches := r.cut(); len(matches) == q.Count {
		return matches
	}
	return s.Scan(q) // The graph returned an element twice while it changed.
}

// searchGraph offers Count elements from the graph. It returns false if a scan is needed instead,
// because few elements are accepted or the graph describes a very different version.
func (s *Set) searchGraph(g *graph, r *ranking, width int) bool {
	var accept func(vector.ID) bool
	var proceed func() bool
	if r.Accept != nil {
		const lookupCost = 8 // Roughly, in elements that a scan passes in the same time.
		lookupsLeft := s.Len() / lookupCost
		proceed = func() bool { return lookupsLeft > 0 }
		accept = func(id vector.ID) bool {
			lookupsLeft--
			e := s.Get(g.name(id))
			return e != nil && r.Accept(e)
		}
	}
	missing := r.Count
	for _, hit := range g.index.Query(r.Point.Blob()).Nearest(width, width, accept, proceed) {
		// Another distance means that the graph has another vector under this name.
		if e := s.Get(g.name(hit.ID)); e != nil && s.space.Distance(r.Point, e.Point) == hit.Distance {
			r.offer(e)
			if missing--; missing == 0 {
				return true
			}
		}
	}
	return false
}
