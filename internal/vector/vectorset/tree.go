package vectorset

// This file stores the elements (named vectors) of a vector set. Versions of a set share most of
// their nodes, so a clone takes constant time, and the worker that updates the search graph can
// cheaply find what has changed.
//
// Elements lie in an immutable weight-balanced tree, ordered by name. A write copies one path. A
// copy-on-write B-tree would be more compact, but the library's does not reveal which nodes two
// versions share, and its Copy is not safe for concurrent readers.

import "strings"

// A tree is immutable. The nil tree is empty.
type tree struct {
	left, right *tree
	element     *Element
	size        int
}

// maxImbalance and doubleRotationRatio are the only integers that keep the tree balanced (Hirai and
// Yamamoto, "Balancing weight-balanced trees").
const maxImbalance, doubleRotationRatio = 3, 2

func join(left *tree, e *Element, right *tree) *tree {
	return &tree{left, right, e, left.len() + 1 + right.len()}
}

func treeOf(sorted []*Element) *tree {
	if len(sorted) == 0 {
		return nil
	}
	middle := len(sorted) / 2
	return join(treeOf(sorted[:middle]), sorted[middle], treeOf(sorted[middle+1:]))
}

func (t *tree) len() int {
	if t == nil {
		return 0
	}
	return t.size
}

func (t *tree) weight() int { return t.len() + 1 }

// balance joins two trees that were in balance before one of them gained or lost an element.
func balance(l *tree, e *Element, r *tree) *tree {
	switch {
	case r.weight() > maxImbalance*l.weight():
		inner := r.left
		if inner.weight() < doubleRotationRatio*r.right.weight() {
			return join(join(l, e, inner), r.element, r.right)
		}
		return join(join(l, e, inner.left), inner.element, join(inner.right, r.element, r.right))
	case l.weight() > maxImbalance*r.weight():
		inner := l.right
		if inner.weight() < doubleRotationRatio*l.left.weight() {
			return join(l.left, l.element, join(inner, e, r))
		}
		return join(join(l.left, l.element, inner.left), inner.element, join(inner.right, e, r))
	}
	return join(l, e, r)
}

func (t *tree) get(name string) *Element {
	for t != nil {
		switch order := strings.Compare(name, t.element.Name); {
		case order < 0:
			t = t.left
		case order > 0:
			t = t.right
		default:
			return t.element
		}
	}
	return nil
}

func (t *tree) at(rank int) *Element {
	for {
		switch before := t.left.len(); {
		case rank < before:
			t = t.left
		case rank > before:
			t, rank = t.right, rank-before-1
		default:
			return t.element
		}
	}
}

func (t *tree) with(e *Element) *tree {
	switch {
	case t == nil:
		return join(nil, e, nil)
	case e.Name < t.element.Name:
		return balance(t.left.with(e), t.element, t.right)
	case e.Name > t.element.Name:
		return balance(t.left, t.element, t.right.with(e))
	}
	return join(t.left, e, t.right)
}

// without requires that the name is present.
func (t *tree) without(name string) *tree {
	switch {
	case name < t.element.Name:
		return balance(t.left.without(name), t.element, t.right)
	case name > t.element.Name:
		return balance(t.left, t.element, t.right.without(name))
	case t.right == nil:
		return t.left
	}
	successor := t.right.at(0)
	return balance(t.left, successor, t.right.without(successor.Name))
}

// ascend yields the elements from a name on. It returns false if yield did.
func (t *tree) ascend(from string, yield func(*Element) bool) bool {
	switch {
	case t == nil:
		return true
	case from != "" && t.element.Name < from:
		return t.right.ascend(from, yield)
	}
	return t.left.ascend(from, yield) && yield(t.element) && t.right.ascend("", yield)
}
