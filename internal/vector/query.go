package vector

// This file finds the vectors that are nearest to a query. A new vector is pending until a
// background worker links it into the HNSW graph, so a search both scans the pending vectors and
// traverses the graph.
//
// A search lists the pending vectors before it reads the graph, and the worker links a vector
// before it clears the pending flag. In the opposite order, a vector could be in neither place.

import (
	"iter"
	"math"
	"runtime"
	"slices"
	"sync"
)

// Query is a vector that is compared with those of an index. It is not safe for concurrent use.
type Query struct {
	index *Index
	point point
}

// Query prepares a copy of blob, which must have passed Params.Check, for searching.
func (x *Index) Query(blob []byte) *Query {
	own := make([]byte, x.store.vectorBytes)
	copy(own, blob)
	return &Query{x, x.store.newPoint(own)}
}

// Distance returns the exact distance to a live vector, which is never NaN. It takes no lock, so it
// must not overlap with Close or with the removal of id. After Close it returns +Inf.
func (q *Query) Distance(id ID) float64 {
	x := q.index
	if x.closed.Load() {
		return math.Inf(1)
	}
	d := x.store.distance(q.point, x.store.point(id))
	runtime.KeepAlive(x)
	return d
}

// Nearest returns the k nearest accepted vectors in ascending order of distance, or all of them if
// there are fewer. Ties are cut arbitrarily. With a graph the result is approximate, and a larger
// ef improves it. Vectors that are removed during the search are left out.
//
// Nearest may call accept more than once for an ID. It calls step about once per distance
// computation, and returns nil if step returns false or the index is closed. Both callbacks may be
// nil, and may block: no lock is held, but slots are not reused until Nearest returns.
func (q *Query) Nearest(k, ef int, accept func(ID) bool, step func() bool) []Hit {
	x := q.index
	if k <= 0 || !x.enter() {
		return nil
	}
	defer x.leave()
	defer x.unpin(x.pin())
	s := search{Query: q, width: max(k, ef), accept: accept, step: step}
	s.buffers = bufferPool.Get().(*buffers)
	defer bufferPool.Put(s.buffers)
	for {
		if s.run(); s.stopped {
			return nil
		}
		exhaustive := len(s.results) < s.width
		hits := slices.DeleteFunc(s.results, func(h Hit) bool { return !x.store.is(live, h.ID) })
		if len(hits) >= k || exhaustive {
			sortHits(hits)
			return slices.Clone(hits[:min(k, len(hits))])
		}
		s.width *= 2 // vectors that have since been removed displaced live ones
	}
}

// buffers is the memory that searches reuse.
type buffers struct {
	walk    walk
	pending []ID
	offered idSet // accepted vectors that have been compared with the results
	results hitHeap
}

var bufferPool = sync.Pool{New: func() any { return new(buffers) }}

// search is the state of one call of Nearest.
type search struct {
	*Query
	*buffers
	width   int // limit of the beam and of the results
	accept  func(ID) bool
	step    func() bool
	stopped bool
}

func (s *search) run() {
	s.results = s.results[:0]
	s.offered.reset()
	if !s.graphIsUseful() || !s.searchGraph() {
		s.scan(s.index.store.all(live))
	}
}

// graphIsUseful is false if a search would visit the whole graph anyway, or if over three quarters
// of its nodes are removed. Such a graph is slow, and may be disconnected until it has been swept.
func (s *search) graphIsUseful() bool {
	x := s.index
	inGraph := x.Len() - x.Pending()
	return x.graph != nil && inGraph > s.width && int64(inGraph) >= x.graph.size.Load()/4
}

// searchGraph searches the pending vectors and the graph. It returns false if the graph ran out of
// reachable nodes before the beam was full, in which case only a scan can find the rest.
func (s *search) searchGraph() bool {
	g, w := s.index.graph, &s.walk
	if s.index.Pending() > 0 {
		s.pending = slices.AppendSeq(s.pending[:0], g.all(pending))
		s.scan(slices.Values(s.pending))
	}
	entry := g.entry.get()
	if entry == none {
		return false
	}
	w.descend(g, s.point, entry, 0, s.width, s.proceed)
	w.run(g, s.point, 0, s.width, s.offerWithDuplicates, s.proceed)
	return len(w.beam) == s.width && len(s.results) == s.width
}

func (s *search) scan(ids iter.Seq[ID]) {
	for id := range ids {
		if !s.proceed() {
			return
		}
		if s.wants(id) && s.offered.add(id) {
			s.offer(s.index.store.measure(s.point, id))
		}
	}
}

// offerWithDuplicates offers a node and its duplicates, which together take one place in the beam.
func (s *search) offerWithDuplicates(hit Hit) verdict {
	v := traverse
	for {
		if s.wants(hit.ID) {
			v = collect
			if s.offered.add(hit.ID) && !s.offer(hit) {
				return v
			}
		}
		hit.ID = s.index.store.node(hit.ID).nextDuplicate.get()
		if hit.ID == none || !s.proceed() {
			return v
		}
	}
}

// offer adds a hit to the results if it is near enough, and reports whether it was.
func (s *search) offer(hit Hit) bool {
	ok := s.results.admits(hit.Distance, s.width)
	if ok {
		s.results.keep(hit, s.width)
	}
	return ok
}

func (s *search) wants(id ID) bool {
	return s.index.store.is(live, id) && (s.accept == nil || s.accept(id))
}

// proceed calls step, unless the search has already been stopped.
func (s *search) proceed() bool {
	s.stopped = s.stopped || s.step != nil && !s.step() || s.index.closed.Load()
	return !s.stopped
}
