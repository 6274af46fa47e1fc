package jsondoc

import "math"

// This file replaces, adds and deletes the children of JSON arrays and objects. Values are
// immutable, so each method returns a new one. A small container is plain text, which is rewritten.
// A large one is a B-tree, which shares its unchanged leaves with the result.
//
// These methods do not enforce MaxDepth or MaxSize. The caller must keep results below 2 GiB.

// Update returns the container v with the children at the given positions replaced, in one pass.
// The positions must exist and strictly ascend. change gets the index into positions and the old
// child, and returns the new one, or the zero Value to delete it.
func (v Value) Update(positions []int, change func(i int, old Value) Value) Value {
	if len(positions) == 0 {
		return v
	}
	if v.tree == nil {
		text, members := updateRun(v.text, 1, run{text: v.inner(), object: v.isObject()}, FlatSize, 0, positions, change)
		if text != "" {
			return Value{text: text}
		}
		return Empty(v.Kind()).Append(members...)
	}
	t, next, done := *v.tree, positions[0], 0
	return t.edit(&next, func(leaf *node, base int) (*node, []*node) {
		first := done
		for done < len(positions) && positions[done] < base+int(leaf.count) {
			done++
		}
		if next = math.MaxInt; done < len(positions) {
			next = positions[done]
		}
		r := leaf.run(t.object)
		if r.single {
			m := r.next()
			m.Value = change(first, m.Value)
			return leaf.withOnly(m), nil
		}
		text, members := updateRun(leaf.text, 0, r, maxLeafSize, base, positions[first:done],
			func(i int, old Value) Value { return change(first+i, old) })
		if text != "" {
			return &node{size: int32(len(text)) + 1, count: leaf.count, group: leaf.group, text: text}, nil
		}
		return nil, repack(members, leaf.group)
	})
}

// withOnly replaces the only member of a leaf. It returns nil if m has no value.
func (n *node) withOnly(m Member) *node {
	if !m.Value.Exists() {
		return nil
	}
	out := &node{size: int32(m.size()), count: 1, group: n.group, child: m.Value.subtree()}
	switch {
	case out.child != nil && n.child != nil:
		out.text = n.text
	case out.child != nil || m.Key == "":
		out.text = string(appendMember(nil, m))
	default:
		out.text = string(m.Key) + ":" + m.Value.text
	}
	return out
}

// updateRun applies Update to r, which reads text without margin bytes at each end. If one value is
// replaced and the result is within limit, it returns the new text, and otherwise the new members.
func updateRun(text string, margin int, r run, limit, base int, positions []int, change func(int, Value) Value) (string, []Member) {
	ahead := r
	ahead.skip(positions[0] - base)
	start := len(text) - margin - len(ahead.text)
	old := ahead.next()
	first := change(0, old.Value)
	if len(positions) == 1 && first.Exists() && len(text)-old.Value.Size()+first.Size() <= limit {
		end := start + old.size() - 1
		return text[:end-old.Value.Size()] + first.text + text[end:], nil
	}
	members := make([]Member, 0, 8)
	for i := 0; r.more(); base++ {
		m := r.next()
		if i == 0 && positions[0] == base {
			m.Value, i = first, 1
		} else if i < len(positions) && positions[i] == base {
			m.Value = change(i, m.Value)
			i++
		}
		if m.Value.Exists() {
			members = append(members, m)
		}
	}
	return "", members
}

// Append returns the container v with members added at its end. Their keys must be new and distinct.
func (v Value) Append(members ...Member) Value {
	if len(members) == 0 {
		return v
	}
	if v.tree == nil {
		b := NewBuilder(v.Kind())
		if v.inner() != "" {
			b.flat = append(append(b.flat, v.inner()...), ',')
		}
		for _, m := range members {
			b.Add(m)
		}
		return b.Value()
	}
	t, next := *v.tree, v.Len()-1
	return t.edit(&next, func(leaf *node, _ int) (*node, []*node) {
		p := packer{limit: leafSize, group: t.group, joined: t.joined}
		p.resume(leaf)
		var slots []slot
		for _, m := range members {
			if p.addNew(m); t.names != nil {
				slots = append(slots, newSlot(m.Key, p.group))
			}
		}
		if t.names != nil {
			t.addSlots(slots)
		}
		t.group, t.joined, next = p.group, p.joined, math.MaxInt
		return nil, p.flush()
	})
}

// Splice returns the array v with insert in place of the elements from position from up to, but not
// including, position to. It requires 0 <= from <= to <= v.Len().
func (v Value) Splice(from, to int, insert ...Member) Value {
	if from == to && (len(insert) == 0 || from == v.Len()) {
		return v.Append(insert...)
	}
	splice := func(r run, at int) (members []Member) {
		for ; r.more(); at++ {
			if at == from {
				members = append(members, insert...)
			}
			if m := r.next(); at < from || at >= to {
				members = append(members, m)
			}
		}
		return members
	}
	if v.tree == nil {
		return Empty(Array).Append(splice(run{text: v.inner()}, 0)...)
	}
	t, next := *v.tree, from
	return t.edit(&next, func(leaf *node, base int) (*node, []*node) {
		end := base + int(leaf.count)
		if next = end; end >= to {
			next = math.MaxInt
		}
		switch {
		case from < base && end <= to:
			return nil, nil
		case from == to && leaf.size > maxLeafSize: // One large element, which need not be copied.
			return nil, append(repack(insert, 0), leaf)
		}
		return nil, repack(splice(leaf.run(false), base), 0)
	})
}
