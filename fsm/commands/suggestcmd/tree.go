package suggestcmd

import (
	"math"
	"strings"

	"github.com/quorate/quorate/fsm/search/text"
)

// This file stores the autocompletion strings of FT.SUGADD in an AVL tree, sorted by their
// lower-case (folded) form. A change copies only the nodes along its path, so clones of a
// dictionary share the rest. FT.SUGGET ranks strings by score and length, so each node records the
// highest scores below it by length, which lets a lookup skip subtrees.

// An entry is one suggestion. It is immutable once it is in a tree.
type entry struct {
	folded, text, payload string
	score                 float64
}

func newEntry(s []byte) *entry {
	e := &entry{text: string(s)}
	e.folded = text.Lower(e.text)
	return e
}

func (e *entry) compare(other *entry) int {
	if c := strings.Compare(e.folded, other.folded); c != 0 {
		return c
	}
	return strings.Compare(e.text, other.text)
}

// lastLength is the last index of node.best. With it, a node fills 64 bytes.
const lastLength = 3

// A node is an immutable tree. Nil is the empty one.
type node struct {
	*entry
	left, right *node
	// best has the highest score of the folded strings with the lengths shortest, shortest+1 and so
	// on. Its last element includes all longer strings.
	best              [lastLength + 1]float64
	shortest, longest int16
	levels            int32
}

func (n *node) height() int32 {
	if n == nil {
		return 0
	}
	return n.levels
}

func newNode(left *node, e *entry, right *node) *node {
	length := int16(len(e.folded))
	n := &node{entry: e, left: left, right: right, shortest: length, longest: length}
	n.levels = 1 + max(left.height(), right.height())
	children := [...]*node{left, right}
	for _, child := range children {
		if child != nil {
			n.shortest, n.longest = min(n.shortest, child.shortest), max(n.longest, child.longest)
		}
	}
	for i := range n.best {
		n.best[i] = math.Inf(-1)
	}
	n.include(length, e.score)
	for _, child := range children {
		for i := int16(0); child != nil && i <= lastLength; i++ {
			n.include(child.shortest+i, child.best[i])
		}
	}
	return n
}

// include records a score in best.
func (n *node) include(length int16, score float64) {
	if best := &n.best[min(length-n.shortest, lastLength)]; score > *best {
		*best = score
	}
}

// balanced is like newNode, for trees whose heights differ by at most two.
func balanced(l *node, e *entry, r *node) *node {
	switch difference := l.height() - r.height(); {
	case difference > 1 && l.left.height() >= l.right.height():
		return newNode(l.left, l.entry, newNode(l.right, e, r))
	case difference > 1:
		return newNode(newNode(l.left, l.entry, l.right.left), l.right.entry, newNode(l.right.right, e, r))
	case difference < -1 && r.right.height() >= r.left.height():
		return newNode(newNode(l, e, r.left), r.entry, r.right)
	case difference < -1:
		return newNode(newNode(l, e, r.left.left), r.left.entry, newNode(r.left.right, r.entry, r.right))
	}
	return newNode(l, e, r)
}

func build(sorted []*entry) *node {
	if len(sorted) == 0 {
		return nil
	}
	middle := len(sorted) / 2
	return newNode(build(sorted[:middle]), sorted[middle], build(sorted[middle+1:]))
}

// with adds or replaces an entry.
func (n *node) with(e *entry) *node {
	if n == nil {
		return newNode(nil, e, nil)
	}
	switch c := e.compare(n.entry); {
	case c < 0:
		return balanced(n.left.with(e), n.entry, n.right)
	case c > 0:
		return balanced(n.left, n.entry, n.right.with(e))
	}
	return newNode(n.left, e, n.right)
}

// without removes an entry, which must exist.
func (n *node) without(e *entry) *node {
	switch c := e.compare(n.entry); {
	case c < 0:
		return balanced(n.left.without(e), n.entry, n.right)
	case c > 0:
		return balanced(n.left, n.entry, n.right.without(e))
	case n.right == nil:
		return n.left
	}
	next := n.right.first(func(*entry) bool { return true })
	return balanced(n.left, next, n.right.without(next))
}

// first returns the first entry that satisfies a condition which all later ones satisfy too, or nil.
func (n *node) first(reached func(*entry) bool) (found *entry) {
	for n != nil {
		if reached(n.entry) {
			found, n = n.entry, n.left
		} else {
			n = n.right
		}
	}
	return found
}

// withPrefix returns the smallest subtree that has all entries that begin with s. Its root is one of
// them, or it is nil.
func (n *node) withPrefix(s string) *node {
	for n != nil && !strings.HasPrefix(n.folded, s) {
		if n.folded < s {
			n = n.right
		} else {
			n = n.left
		}
	}
	return n
}

func (n *node) each(visit func(*entry) bool) bool {
	return n == nil || n.left.each(visit) && visit(n.entry) && n.right.each(visit)
}
