package jsonpath

import (
	"cmp"
	"slices"

	"github.com/quorate/quorate/fsm/jsondoc"
)

// This file replaces or deletes the values that a path selects in a document, for commands such as
// JSON.SET and JSON.DEL.
//
// All matches are found first, and then replaced in one pass in document order. Replacing them one
// by one would copy a container once for each match in it, and deletions would shift later matches.

// A Match is a value that Update is about to replace.
type Match struct {
	Value jsondoc.Value
	Index int // Its position among the results of Values.
	Depth int // The number of containers around it.
}

// Overlap says how Update treats matches that are repeated or lie inside other matches.
type Overlap bool

// The values of Overlap.
const (
	Outermost Overlap = false // They are skipped.
	Every     Overlap = true  // They are changed too, from the inside out.
)

// Update returns root with each match replaced by the result of change. With Outermost, the zero
// Value deletes the match. To stop with an error, change calls b.Fail.
func (p *Path) Update(root jsondoc.Value, b *Budget, overlap Overlap, change func(Match) jsondoc.Value) (jsondoc.Value, error) {
	if p.Definite() {
		root = p.updateDefinite(root, 0, b, change)
		return root, b.err
	}
	var targets []target
	w := walker{root: root, budget: b, trail: new([jsondoc.MaxDepth]int32)}
	w.walk(root, p.segments, 0, func(_ jsondoc.Value, depth int) bool {
		targets = append(targets, target{slices.Clone(w.trail[:depth]), len(targets)})
		return b.Spend(changeSteps + int64(depth))
	})
	if b.err == nil {
		slices.SortFunc(targets, func(x, y target) int { return cmp.Or(slices.Compare(x.trail, y.trail), x.index-y.index) })
		root = updateTargets(root, 0, targets, b, overlap, change)
	}
	return root, b.err
}

type target struct {
	trail []int32
	index int
}

func (p *Path) updateDefinite(v jsondoc.Value, depth int, b *Budget, change func(Match) jsondoc.Value) jsondoc.Value {
	if depth == len(p.segments) {
		return change(Match{Value: v, Depth: depth})
	}
	s := &p.segments[depth]
	child, at := s.child(v, b)
	if !child.Exists() {
		return v
	}
	changed := p.updateDefinite(child, depth+1, b, change)
	// The step is charged even if nothing has changed, because replicas may not share the same trees.
	if !b.Search(v, s.key) || changed == child {
		return v
	}
	return replace(v, []int{at}, func(int, jsondoc.Value) jsondoc.Value { return changed })
}

// updateTargets changes the sorted targets, whose first depth positions lead to v.
func updateTargets(v jsondoc.Value, depth int, targets []target, b *Budget, overlap Overlap, change func(Match) jsondoc.Value) jsondoc.Value {
	own := 0
	for own < len(targets) && len(targets[own].trail) == depth {
		own++
	}
	if own > 0 && overlap == Outermost {
		targets, own = targets[:1], 1
	}
	if own < len(targets) && b.Spend(matchSteps) && b.Search(v, "") {
		positions, starts := make([]int, 0, 4), make([]int, 0, 5)
		for i := own; i < len(targets); i++ {
			if at := targets[i].trail[depth]; i == own || at != targets[i-1].trail[depth] {
				positions, starts = append(positions, int(at)), append(starts, i)
			}
		}
		starts = append(starts, len(targets))
		v = replace(v, positions, func(i int, child jsondoc.Value) jsondoc.Value {
			return updateTargets(child, depth+1, targets[starts[i]:starts[i+1]], b, overlap, change)
		})
	}
	for i := 0; i < own && b.err == nil; i++ {
		v = change(Match{v, targets[i].index, depth})
	}
	return v
}

// replace is Value.Update with the order that Redis leaves behind, which client libraries test for:
// the last member of an object takes the place of a deleted one. Larger objects keep their order,
// because their name index depends on it.
func replace(v jsondoc.Value, positions []int, change func(int, jsondoc.Value) jsondoc.Value) jsondoc.Value {
	if v.Kind() != jsondoc.Object || v.Size() > jsondoc.FlatSize {
		return v.Update(positions, change)
	}
	var gaps []int
	v = v.Update(positions, func(i int, child jsondoc.Value) jsondoc.Value {
		if child = change(i, child); !child.Exists() {
			gaps = append(gaps, positions[i])
		}
		return child
	})
	if gaps == nil {
		return v
	}
	members := make([]jsondoc.Member, 0, 16)
	for _, m := range v.Members(0) {
		members = append(members, m)
	}
	for _, gap := range gaps {
		if last := len(members) - 1; gap < last {
			members = slices.Insert(members[:last], gap, members[last])
		}
	}
	return jsondoc.Empty(jsondoc.Object).Append(members...)
}
