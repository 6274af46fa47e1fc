package suggestcmd

import (
	"strings"

	"github.com/quorate/quorate/fsm/search/text"
)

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

// A node is an immutable tree. Nil is the empty one.
type node struct {
	*entry
	left, right *node
	bestShort   float64 // The highest score of the shortest strings, but at least 0.
	bestLong    float64 // Likewise, of all other strings.
	shortest    int32   // The length of the shortest folded string.
	levels      int32
}

func (n *node) height() int32 {
	if n == nil {
		return 0
	}
	return n.levels
}

func newNode(left *node, e *entry, right *node) *node {
	n := &node{e, left, right, max(e.score, 0), 0, int32(len(e.folded)), 1 + max(left.height(), right.height())}
	for _, child := range [...]*node{left, right} {
		switch {
		case child == nil:
		case child.shortest < n.shortest:
			n.bestLong = max(n.bestLong, n.bestShort, child.bestLong)
			n.bestShort, n.shortest = child.bestShort, child.shortest
		case child.shortest > n.shortest:
			n.bestLong = max(n.bestLong, child.bestShort, child.bestLong)
		default:
			n.bestShort, n.bestLong = max(n.bestShort, child.bestShort), max(n.bestLong, child.bestLong)
		}
	}
	return n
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

// withPrefix returns the first entry that begins with s, or nil.
func (n *node) withPrefix(s string) *entry {
	if e := n.first(func(e *entry) bool { return e.folded >= s }); e != nil && strings.HasPrefix(e.folded, s) {
		return e
	}
	return nil
}

func (n *node) each(visit func(*entry) bool) bool {
	return n == nil || n.left.each(visit) && visit(n.entry) && n.right.each(visit)
}
