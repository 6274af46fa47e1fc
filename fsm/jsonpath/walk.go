package jsonpath

import (
	"slices"

	"github.com/quorate/quorate/fsm/jsondoc"
)

// This file evaluates a parsed JSONPath on a document. A path is a list of segments, each of which
// selects children by name, index, slice or filter. A definite segment selects at most one. All
// work is charged in steps to a Budget, so that every replica ends an expensive walk at the same
// point.

// A walker finds matches depth first. Building a list for each segment, as RFC 9535 describes it,
// gives the same order, but keeps every intermediate match in memory.
type walker struct {
	root   jsondoc.Value
	budget *Budget
	trail  *[jsondoc.MaxDepth]int32 // If set, receives the positions that lead to the current value.
}

// A visitor receives a match and the number of containers around it. It returns false to stop.
type visitor func(v jsondoc.Value, depth int) bool

// follow evaluates definite segments.
func follow(v jsondoc.Value, segments []segment, b *Budget) jsondoc.Value {
	for i := 0; i < len(segments) && v.Exists(); i++ {
		v, _ = segments[i].child(v, b)
	}
	return v
}

// child returns what a name or an index selects in v, and its position.
func (s *selector) child(v jsondoc.Value, b *Budget) (jsondoc.Value, int) {
	switch {
	case !b.Search(v, s.key):
	case s.kind == byName:
		return v.Lookup(s.key)
	case v.Kind() == jsondoc.Array:
		at := int(s.index)
		if at < 0 {
			at += v.Len()
		}
		return v.At(at), at
	}
	return jsondoc.Value{}, 0
}

func (w *walker) walk(v jsondoc.Value, segments []segment, depth int, visit visitor) bool {
	if len(segments) == 0 {
		return visit(v, depth)
	}
	if !v.IsContainer() {
		return true
	}
	s := &segments[0]
	next := func(at int, child jsondoc.Value) bool { return w.enter(at, child, segments[1:], depth, visit) }
	ok := w.children(v, &s.selector, next)
	for i := 0; ok && i < len(s.others); i++ {
		ok = w.children(v, &s.others[i], next)
	}
	if ok && s.descend {
		for at, m := range v.Members(0) {
			if !w.budget.Visit(m) || !w.enter(at, m.Value, segments, depth, visit) {
				return false
			}
		}
	}
	return ok
}

func (w *walker) enter(at int, child jsondoc.Value, segments []segment, depth int, visit visitor) bool {
	if w.trail != nil {
		w.trail[depth] = int32(at)
	}
	return w.walk(child, segments, depth+1, visit)
}

// children yields what one selector selects in v.
func (w *walker) children(v jsondoc.Value, s *selector, yield func(int, jsondoc.Value) bool) bool {
	switch s.kind {
	case byName, byIndex:
		if child, at := s.child(v, w.budget); child.Exists() {
			return yield(at, child)
		}
	case bySlice:
		if v.Kind() == jsondoc.Array && w.budget.Search(v, "") {
			return s.slice.each(v, w.budget, yield)
		}
	case byFilter:
		for at, m := range v.Members(0) {
			if !w.budget.Visit(m) || (s.filter == nil || s.filter.holds(w.root, m.Value, w.budget)) && !yield(at, m.Value) {
				return false
			}
		}
	}
	return w.budget.Spend(1)
}

// bounds returns the first and the last position that the slice can select in n elements.
func (s *slice) bounds(n int) (first, last int) {
	position := func(i int32, given bool, otherwise int) int {
		switch {
		case !given:
			return otherwise
		case i < 0:
			return int(i) + n
		}
		return int(i)
	}
	if s.step > 0 {
		return max(position(s.start, s.hasStart, 0), 0), min(position(s.end, s.hasEnd, n), n) - 1
	}
	return max(position(s.end, s.hasEnd, -1), -1) + 1, min(position(s.start, s.hasStart, n), n-1)
}

func (s *slice) each(v jsondoc.Value, b *Budget, yield func(int, jsondoc.Value) bool) bool {
	first, last := s.bounds(v.Len())
	step := int(s.step)
	if step == 0 || first > last {
		return true
	}
	var reversed []jsondoc.Value
	for at, m := range v.Members(first) {
		if at > last {
			break
		}
		if !b.Visit(m) || step > 0 && (at-first)%step == 0 && !yield(at, m.Value) {
			return false
		}
		if step < 0 && (last-at)%step == 0 && b.Spend(matchSteps) {
			reversed = append(reversed, m.Value)
		}
	}
	slices.Reverse(reversed)
	for i, child := range reversed {
		if b.err != nil || !yield(last+i*step, child) {
			return false
		}
	}
	return b.err == nil
}
