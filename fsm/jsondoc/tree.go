package jsondoc

import "slices"

// This file stores a large JSON array or object as a persistent B-tree, whose leaves hold
// consecutive members as text. A change copies one leaf and the nodes above it, instead of the
// whole document.
//
// Nodes split when they overflow, but never merge. Instead, a tree is rebuilt when deletions have
// left it sparse, which takes constant amortized time. Merging leaves would avoid that pause, but
// would have to update the name index for each member that moves.

const (
	leafSize    = 1280 // The size to which new leaves are filled.
	maxLeafSize = 2048 // The size above which a leaf with several members splits.
	fanout      = 16
	maxFanout   = 24
)

// A tree is a container above FlatSize.
type tree struct {
	root    *node
	names   *names // Nil for arrays, and for objects with few leaves.
	leaves  int32
	indexed int32  // Slots in names, including those of deleted members.
	group   uint32 // The group that new members join.
	joined  uint8  // How many members have joined it.
	object  bool
}

// A node is a leaf if it has no kids. It is immutable, and never empty.
type node struct {
	size  int32  // The sum of Member.size.
	count int32  // The number of members.
	group uint32 // The group of the last leaf. See names.go.
	kids  []*node
	text  string
	child subtree // See run.
}

// A subtree is a large container inside a leaf.
type subtree interface{ value() Value }

// subtree returns nil if v is plain text.
func (v Value) subtree() subtree {
	if v.tree == nil {
		return nil
	}
	return v.tree
}

func (t *tree) value() Value {
	if t.object {
		return Value{"{}", t}
	}
	return Value{"[]", t}
}

// withNodes returns the container that consists of these nodes, which have the same height.
func (t tree) withNodes(nodes []*node) Value {
	for len(nodes) > 1 {
		nodes = appendParents(nil, slices.Clone(nodes))
	}
	if len(nodes) == 0 {
		return Value{text: t.value().text}
	}
	for t.root = nodes[0]; len(t.root.kids) == 1; {
		t.root = t.root.kids[0]
	}
	v := t.value()
	switch {
	case v.Size() <= FlatSize:
		return Value{text: v.String()}
	case t.leaves > 8+t.root.size/(leafSize/4), t.indexed > 64+2*t.root.count, t.group > maxGroup/2:
		b := NewBuilder(v.Kind())
		for _, m := range v.Members(0) {
			b.Add(m)
		}
		return b.Value()
	case t.object && t.names == nil && t.leaves > unindexedLeaves:
		t.indexNames()
	}
	return v
}

// appendParents appends the nodes that hold kids. It takes ownership of kids.
func appendParents(dst, kids []*node) []*node {
	for split := len(kids) > maxFanout; len(kids) > 0; {
		n := &node{kids: kids}
		if split {
			n.kids = slices.Clone(kids[:min(fanout, len(kids))])
		}
		for _, kid := range n.kids {
			n.size, n.count, n.group = n.size+kid.size, n.count+kid.count, kid.group
		}
		dst, kids = append(dst, n), kids[len(n.kids):]
	}
	return dst
}

func (n *node) run(object bool) run { return run{n.text, n.child, object, n.count == 1} }

// leaves visits the leaves from the one that holds position from. skip is the number of the leaf's
// members before that position.
func (n *node) leaves(from int, visit func(leaf *node, skip int) bool) bool {
	if n.kids == nil {
		return visit(n, from)
	}
	for _, kid := range n.kids {
		if from < int(kid.count) && !kid.leaves(from, visit) {
			return false
		}
		from = max(from-int(kid.count), 0)
	}
	return true
}

// find looks for a member in the groups from first to last.
func (n *node) find(key Key, first, last uint32) (Value, int) {
	if n.kids == nil {
		if n.group > last {
			return Value{}, 0
		}
		return n.run(true).find(key)
	}
	base := 0
	for _, kid := range n.kids {
		if kid.group >= first {
			if v, at := kid.find(key, first, last); v.Exists() || kid.group > last {
				return v, base + at
			}
		}
		base += int(kid.count)
	}
	return Value{}, 0
}

// A leafEdit returns what replaces a leaf whose first member is at position base: either one leaf
// with the same count and group, or any number of leaves.
type leafEdit func(leaf *node, base int) (one *node, many []*node)

// edit replaces the leaf that holds position *next, repeatedly. change must advance *next.
func (t *tree) edit(next *int, change leafEdit) Value {
	one, many := t.editNode(t.root, 0, next, change)
	if one != nil {
		many = []*node{one}
	}
	return t.withNodes(many)
}

func (t *tree) editNode(n *node, base int, next *int, change leafEdit) (*node, []*node) {
	if n.kids == nil {
		one, many := change(n, base)
		if one == nil {
			t.leaves += int32(len(many)) - 1
		}
		return one, many
	}
	// While kids are replaced one for one, the later siblings need not be loaded from memory.
	out := &node{size: n.size, count: n.count, group: n.group, kids: slices.Clone(n.kids)}
	end, shift, reshaped := base+int(n.count), 0, false
	for i := 0; i < len(n.kids) && *next < end; i++ {
		kid := n.kids[i]
		if *next < base+int(kid.count) {
			if one, many := t.editNode(kid, base, next, change); one != nil {
				out.kids[i+shift], out.size = one, out.size+one.size-kid.size
			} else {
				out.kids = slices.Replace(out.kids, i+shift, i+shift+1, many...)
				shift, reshaped = shift+len(many)-1, true
			}
		}
		base += int(kid.count)
	}
	if reshaped {
		return nil, appendParents(nil, out.kids)
	}
	return out, nil
}
