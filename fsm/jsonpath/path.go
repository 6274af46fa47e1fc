// Package jsonpath parses and evaluates the paths of the JSON commands: JSONPath (RFC 9535) without
// functions but with the operator =~, and legacy paths, which lack the leading $.
//
// Evaluation runs inside log entries, so it is limited by a [Budget] of steps. A timeout would track
// the real cost more closely, but replicas would disagree on whether it had expired.
package jsonpath

import "github.com/quorate/quorate/fsm/jsondoc"

// A Path is a parsed path. It is immutable, and safe for concurrent use.
type Path struct {
	segments []segment
	legacy   bool
}

// A segment selects children of a value, or of the value and all its descendants.
type segment struct {
	selector
	others  []selector // The rest of a union.
	descend bool
}

type selectorKind uint8

const (
	byName selectorKind = iota
	byIndex
	bySlice
	byFilter // A wildcard is a nil filter.
)

type selector struct {
	kind   selectorKind
	index  int32
	key    jsondoc.Key
	slice  *slice
	filter predicate
}

// A predicate decides whether a filter selects a child.
type predicate interface {
	holds(root, child jsondoc.Value, b *Budget) bool
}

type slice struct {
	start, end, step int32
	hasStart, hasEnd bool
}

// Legacy reports whether the path has the legacy syntax, for which commands reply with one value.
func (p *Path) Legacy() bool { return p.legacy }

// IsRoot reports whether the path selects the whole document.
func (p *Path) IsRoot() bool { return len(p.segments) == 0 }

// Definite reports whether the path can match at most one value.
func (p *Path) Definite() bool {
	for i := range p.segments {
		if !p.segments[i].definite() {
			return false
		}
	}
	return true
}

func (s *segment) definite() bool { return !s.descend && s.others == nil && s.kind <= byIndex }

// Parent splits a definite path other than the root before its last segment. The key is empty if
// that segment is an array index.
func (p *Path) Parent() (*Path, jsondoc.Key) {
	last := len(p.segments) - 1
	return &Path{p.segments[:last], p.legacy}, p.segments[last].key
}

// Values returns the values that the path matches, within a budget of its own.
func (p *Path) Values(root jsondoc.Value) ([]jsondoc.Value, error) {
	return p.AppendValues(nil, root, new(Budget))
}

// AppendValues appends the values that the path matches.
func (p *Path) AppendValues(dst []jsondoc.Value, root jsondoc.Value, b *Budget) ([]jsondoc.Value, error) {
	if p.Definite() {
		if v := follow(root, p.segments, b); v.Exists() {
			dst = append(dst, v)
		}
		return dst, b.err
	}
	w := walker{root: root, budget: b}
	w.walk(root, p.segments, 0, func(v jsondoc.Value, _ int) bool {
		dst = b.keep(dst, v)
		return b.Spend(matchSteps)
	})
	if b.err != nil {
		return nil, b.err
	}
	return dst, nil
}

// Count returns the number of values that AppendValues would append, and spends the same budget.
func (p *Path) Count(root jsondoc.Value, b *Budget) (n int64) {
	if p.Definite() {
		if follow(root, p.segments, b).Exists() {
			n++
		}
		return n
	}
	w := walker{root: root, budget: b}
	w.walk(root, p.segments, 0, func(jsondoc.Value, int) bool {
		n++
		return b.Spend(matchSteps)
	})
	if b.err != nil {
		return 0
	}
	return n
}
