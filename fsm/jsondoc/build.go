package jsondoc

// This file builds JSON arrays and objects. One of up to FlatSize bytes is stored as text. A larger
// one becomes a B-tree whose leaves hold the text of consecutive members, so that a change need not
// copy all of it. Members of an object that were added one after another form a numbered group. The
// index of names (names.go) locates a member by its group, so a leaf never mixes groups.

// A Builder assembles a container from its members, whose keys must be distinct.
type Builder struct {
	flat   []byte // The text so far. Nil once it has outgrown FlatSize.
	packer packer
	object bool
}

// NewBuilder returns a Builder for an Array or an Object.
func NewBuilder(k Kind) Builder {
	return Builder{flat: append(make([]byte, 0, 128), Empty(k).text[0]), object: k == Object}
}

// Add appends a member. It copies text, and shares trees.
func (b *Builder) Add(m Member) { b.addText(m, "") }

// addText is Add, but takes over the text of a member above FlatSize, unless that is "".
func (b *Builder) addText(m Member, text string) {
	if b.flat != nil {
		if len(b.flat)+m.size() <= FlatSize {
			b.flat = append(appendMember(b.flat, m), ',')
			return
		}
		b.packer.limit = leafSize
		for r := (run{text: string(b.flat[1:]), object: b.object}); r.more(); {
			b.packer.addNew(r.next())
		}
		b.flat = nil
	}
	b.packer.ready = text
	b.packer.addNew(m)
}

// Value returns the container. The Builder must not be used afterwards.
func (b *Builder) Value() Value {
	if b.flat != nil {
		closing := byte(']')
		if b.object {
			closing = '}'
		}
		return Value{text: string(append(b.flat[:max(len(b.flat)-1, 1)], closing))}
	}
	p := &b.packer
	leaves := p.flush()
	return tree{object: b.object, leaves: int32(len(leaves)), group: p.group, joined: p.joined}.withNodes(leaves)
}

// appendMember appends the text of m, except for a value that is a tree.
func appendMember(dst []byte, m Member) []byte {
	if m.Key != "" {
		dst = append(append(dst, m.Key...), ':')
	}
	if m.Value.tree == nil {
		dst = append(dst, m.Value.text...)
	}
	return dst
}

// A packer distributes members over leaves. A member above the limit gets a leaf of its own.
type packer struct {
	leaves []*node
	open   node // The leaf that is being filled, without its text.
	text   []byte
	ready  string // The text of the next member, which gets a leaf of its own, or "".
	limit  int
	group  uint32
	joined uint8
}

func (p *packer) fits(m Member) bool { return int(p.open.size)+m.size() <= p.limit }

// add appends a member of the current group.
func (p *packer) add(m Member) {
	if !p.fits(m) {
		p.flush()
	}
	if p.ready != "" {
		p.leaves = append(p.leaves, &node{size: int32(m.size()), count: 1, group: p.group, text: p.ready})
		p.ready, p.joined = "", groupMembers
		return
	}
	if p.text == nil && p.fits(m) {
		p.text = make([]byte, 0, p.limit)
	}
	if p.open.count > 0 {
		p.text = append(p.text, ',')
	}
	p.text = appendMember(p.text, m)
	p.open = node{size: p.open.size + int32(m.size()), count: p.open.count + 1, group: p.group, child: m.Value.subtree()}
}

// addNew appends a member that has no group yet.
func (p *packer) addNew(m Member) {
	if m.Key != "" {
		if !p.fits(m) || p.joined == groupMembers {
			p.flush()
			p.group, p.joined = p.group+1, 0
		}
		p.joined++
	}
	p.add(m)
}

// resume starts with an existing leaf, and continues to fill it if possible.
func (p *packer) resume(leaf *node) {
	if int(leaf.size) >= p.limit || leaf.group != p.group {
		p.leaves = append(p.leaves, leaf)
		return
	}
	p.open, p.text = *leaf, append(make([]byte, 0, p.limit), leaf.text...)
}

// flush completes the open leaf, and returns all leaves.
func (p *packer) flush() []*node {
	if p.open.count > 0 {
		leaf := p.open
		leaf.text = string(p.text)
		p.leaves, p.open, p.text = append(p.leaves, &leaf), node{}, p.text[:0]
	}
	return p.leaves
}

// repack returns the leaves for members that replace a leaf of the given group.
func repack(members []Member, group uint32) []*node {
	p := packer{group: group}
	for _, m := range members {
		p.limit += m.size()
	}
	if p.limit > maxLeafSize {
		p.limit = leafSize
	}
	for _, m := range members {
		p.add(m)
	}
	return p.flush()
}
