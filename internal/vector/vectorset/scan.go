package vectorset

import (
	"cmp"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/vector"
)

// A Query asks for the elements that are nearest to a point.
type Query struct {
	Point  vector.Point
	Count  int                 // Positive.
	Accept func(*Element) bool // Nil accepts all elements.
}

func (q *Query) accepts(e *Element) bool { return q.Accept == nil || q.Accept(e) }

// A Match is an element with its distance from the query.
type Match struct {
	*Element
	Distance float64
}

func compareMatches(a, b Match) int {
	if a.Distance != b.Distance {
		return cmp.Compare(a.Distance, b.Distance)
	}
	return strings.Compare(a.Name, b.Name)
}

// Scan answers a query exactly, ordered by distance and then by name. The result and the sequence
// of calls to Accept depend only on the content.
func (s *Set) Scan(q Query) []Match {
	r := ranking{Query: q, space: s.space}
	batch := make([]*Element, 0, 64)
	for e := range s.From("") {
		if batch = append(batch, e); len(batch) == cap(batch) {
			r.offerAll(batch)
			batch = batch[:0]
		}
	}
	r.offerAll(batch)
	return r.cut()
}

// A ranking collects the best matches. It drops the worse half whenever it has twice too many.
type ranking struct {
	Query
	space   *vector.Space
	matches []Match
	worst   Match // The last that was kept, if any have been dropped.
}

// offerAll overlaps the cache misses of the elements, which are scattered in memory.
func (r *ranking) offerAll(batch []*Element) {
	for _, e := range batch {
		e.Point.Prefetch()
	}
	for _, e := range batch {
		r.offer(e)
	}
}

func (r *ranking) offer(e *Element) {
	m := Match{e, r.space.Distance(r.Point, e.Point)}
	if r.worst.Element != nil && compareMatches(m, r.worst) >= 0 || !r.accepts(e) {
		return
	}
	if r.matches = append(r.matches, m); len(r.matches)/2 >= r.Count {
		r.cut()
	}
}

// cut returns the best distinct matches in order, and drops the others.
func (r *ranking) cut() []Match {
	slices.SortFunc(r.matches, compareMatches)
	if r.matches = slices.Compact(r.matches); len(r.matches) > r.Count {
		r.matches, r.worst = r.matches[:r.Count], r.matches[r.Count-1]
	}
	return r.matches
}
