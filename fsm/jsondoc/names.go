package jsondoc

import (
	"hash/maphash" // The seed affects only how fast a name is found, and clients cannot guess it.
	"slices"
	"sort"
)

// A large JSON object is a B-tree whose leaves hold its members as text. This file indexes the
// members by name, so that a lookup need not scan every leaf.
//
// Members keep their order of insertion, so the tree cannot be sorted by name. Instead, members that
// were added one after another form a group, and a persistent trie maps the hash of a name to its
// group. Groups ascend from leaf to leaf, and the halves of a split leaf keep its group. An index of
// positions or of leaves would be more direct, but would have to change when a value does.

const (
	unindexedLeaves = 8
	groupMembers    = 128
	slotBits        = 24
	maxGroup        = 1<<slotBits - 1
	bucketSlots     = 256
)

var seed = maphash.MakeSeed()

func hashKey(key Key) uint32 { return uint32(maphash.String(seed, string(key)) >> (64 - slotBits)) }

// A slot holds a hash and a group of slotBits each.
type slot [3]uint16

func newSlot(key Key, group uint32) slot {
	h := hashKey(key)
	return slot{uint16(h >> 8), uint16(h<<8 | group>>16), uint16(group)}
}

func (s slot) hash() uint32  { return uint32(s[0])<<8 | uint32(s[1]>>8) }
func (s slot) group() uint32 { return uint32(s[1]&0xff)<<16 | uint32(s[2]) }

// names is a node of the trie: a bucket of slots in the order of their hashes, or four subtrees.
type names struct {
	slots []slot
	kids  *[4]names
}

// find returns the slots with this hash.
func (n *names) find(hash uint32) []slot {
	for shift := slotBits - 2; n.kids != nil; shift -= 2 {
		n = &n.kids[hash>>shift&3]
	}
	start := sort.Search(len(n.slots), func(i int) bool { return n.slots[i].hash() >= hash })
	end := start
	for end < len(n.slots) && n.slots[end].hash() == hash {
		end++
	}
	return n.slots[start:end]
}

// with returns a trie that also has the sorted slots. n distinguishes the low bits of a hash.
func (n names) with(slots []slot, bits int) names {
	if len(slots) == 0 {
		return n
	}
	if n.kids == nil {
		if len(n.slots)+len(slots) <= bucketSlots || bits == 0 {
			return names{slots: mergeSlots(n.slots, slots)}
		}
		if len(n.slots) > 0 {
			slots = mergeSlots(n.slots, slots)
		}
	}
	kids := new([4]names)
	if n.kids != nil {
		*kids = *n.kids
	}
	for k := range uint32(4) {
		end := sort.Search(len(slots), func(i int) bool { return slots[i].hash()>>(bits-2)&3 > k })
		kids[k], slots = kids[k].with(slots[:end], bits-2), slots[end:]
	}
	return names{kids: kids}
}

func mergeSlots(a, b []slot) []slot {
	out := make([]slot, 0, len(a)+len(b))
	for len(a) > 0 && len(b) > 0 {
		if b[0].hash() < a[0].hash() {
			a, b = b, a
		}
		out, a = append(out, a[0]), a[1:]
	}
	return append(append(out, a...), b...)
}

// indexNames creates the index of a tree that is not shared yet.
func (t *tree) indexNames() {
	slots := make([]slot, 0, t.root.count)
	t.root.leaves(0, func(leaf *node, _ int) bool {
		for r := leaf.run(true); r.more(); {
			slots = append(slots, newSlot(r.next().Key, leaf.group))
		}
		return true
	})
	t.names = &names{}
	t.addSlots(slots)
}

func (t *tree) addSlots(slots []slot) {
	slices.SortFunc(slots, func(a, b slot) int { return int(a.hash()) - int(b.hash()) })
	root := t.names.with(slots, slotBits)
	t.names, t.indexed = &root, t.indexed+int32(len(slots))
}
