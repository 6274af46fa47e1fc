package jsondoc

import "iter"

// This file reads the children of JSON arrays and objects. A small container is plain text, which a
// run scans member by member. A large one is a B-tree with such text in its leaves. A large object
// may also have an index from the hash of a name to a group of consecutive members, so that a
// lookup scans only that group (names.go).

// A Member is a child of a container. In an array, its key is empty.
type Member struct {
	Key   Key
	Value Value
}

// size returns the length of the member's text, with the comma or bracket that follows it.
func (m Member) size() int {
	if m.Key == "" {
		return m.Value.Size() + 1
	}
	return len(m.Key) + m.Value.Size() + 2
}

// Len returns the number of children, which is 0 for a scalar.
func (v Value) Len() (n int) {
	if v.tree != nil {
		return int(v.tree.root.count)
	}
	if v.IsContainer() {
		r := run{text: v.inner()}
		n = r.skip(FlatSize)
	}
	return n
}

// Elements yields the elements of an array or the values of an object, and nothing for a scalar.
func (v Value) Elements() iter.Seq[Value] {
	return func(yield func(Value) bool) {
		v.members(0, func(_ int, m Member) bool { return yield(m.Value) })
	}
}

// Members yields the children with their positions, starting at position from.
func (v Value) Members(from int) iter.Seq2[int, Member] {
	return func(yield func(int, Member) bool) { v.members(from, yield) }
}

func (v Value) members(from int, yield func(int, Member) bool) {
	at := from
	visit := func(leaf *node, skip int) bool {
		r := leaf.run(v.isObject())
		for r.skip(skip); r.more(); at++ {
			if !yield(at, r.next()) {
				return false
			}
		}
		return true
	}
	if v.tree != nil {
		v.tree.root.leaves(from, visit)
	} else if v.IsContainer() {
		visit(&node{text: v.inner()}, from)
	}
}

// At returns the child at position i, or the zero Value.
func (v Value) At(i int) Value {
	if i >= 0 {
		for _, m := range v.Members(i) {
			return m.Value
		}
	}
	return Value{}
}

// Lookup returns the value and the position of an object's member, or the zero Value.
func (v Value) Lookup(key Key) (Value, int) {
	switch {
	case !v.isObject():
		return Value{}, 0
	case v.tree == nil:
		return run{text: v.inner(), object: true}.find(key)
	case v.tree.names == nil:
		return v.tree.root.find(key, 0, maxGroup)
	}
	hash := hashKey(key)
	for _, s := range v.tree.names.find(hash) {
		if found, at := v.tree.root.find(key, s.group(), s.group()); found.Exists() {
			return found, at
		}
	}
	return Value{}, 0
}
