package luavm

import "math/bits"

// This file places keys in a Lua table, and resizes it. A table has an array part for the keys 1 to
// n, and a hash part whose collision chains start at a key's home node. Scripts can observe the
// layout, through the length of a table with holes and the order of number keys, so it follows
// Redis exactly. Other keys are also linked in insertion order (before, after) for iteration. A
// link is the index of a node plus one, and zero means none.

// The array part grows to at most 2^maxArrayBits elements by rehashing.
const (
	maxArrayBits = 26
	maxArray     = 1 << maxArrayBits
)

func ceilPow2(n int) int {
	if n <= 1 {
		return n
	}
	return 1 << bits.Len(uint(n-1))
}

// place gives a new key a node, and returns zero if the hash part is full. A key that occupies
// another key's home node is moved out of the way.
func (t *Table) place(key Value) link {
	if len(t.nodes) == 0 {
		return 0
	}
	at := t.home(key)
	n := &t.nodes[at-1]
	if n.value.IsNil() {
		if !n.key.IsNil() && !n.key.IsNumber() {
			t.unlink(at)
		}
		n.before, n.after = 0, 0 // resize may have left a link here, even for a number key
	} else {
		free := t.takeFree()
		if free == 0 {
			return 0
		}
		if home := t.home(n.key); home != at {
			t.evict(home, at, free)
		} else {
			t.nodes[free-1].next, n.next = n.next, free
			at, n = free, &t.nodes[free-1]
		}
	}
	n.key = key
	t.numberKeys = t.numberKeys || key.IsNumber()
	return at
}

func (t *Table) takeFree() link {
	for t.free > 0 {
		t.free--
		if t.nodes[t.free].key.IsNil() {
			return link(t.free + 1)
		}
	}
	return 0
}

// evict moves a node of the chain that starts at home.
func (t *Table) evict(home, from, to link) {
	previous := &t.nodes[home-1]
	for previous.next != from {
		previous = &t.nodes[previous.next-1]
		t.heap.fuel--
	}
	previous.next = to
	n := t.nodes[from-1]
	t.nodes[to-1], t.nodes[from-1] = n, node{}
	if !n.key.IsNumber() && t.first != 0 { // resize rebuilds the order afterwards
		t.join(n.before, to)
		t.join(to, n.after)
	}
}

// rehash resizes both parts for the present keys and one more. The array part becomes the largest
// power of two that is more than half full.
func (t *Table) rehash(extra Value) {
	t.heap.Spend(int64(len(t.array)/4 + len(t.nodes)))
	var counts [maxArrayBits + 1]int32 // counts[b] is the number of keys in (2^(b-1), 2^b]
	total, integers := 0, 0
	for b, start := 0, 0; start < len(t.array); b, start = b+1, 1<<b {
		used := 0
		for _, v := range t.array[start:min(1<<b, len(t.array))] {
			if !v.IsNil() {
				used++
			}
		}
		if total += used; b <= maxArrayBits {
			counts[b], integers = int32(used), integers+used
		}
	}
	count := func(key Value) {
		total++
		if i := arrayIndex(key); key.IsNumber() && 0 < i && i <= maxArray {
			counts[bits.Len(uint(i-1))]++
			integers++
		}
	}
	for i := range t.nodes {
		if n := &t.nodes[i]; !n.value.IsNil() {
			count(n.key)
		}
	}
	count(extra)
	size, inArray, sum := 0, 0, 0
	for b := 0; b <= maxArrayBits && 1<<b/2 < integers; b++ {
		if sum += int(counts[b]); counts[b] > 0 && sum > 1<<b/2 {
			size, inArray = 1<<b, sum
		}
	}
	t.resize(size, total-inArray)
}

// resize gives the table new parts and moves its entries there. Only growth counts as memory,
// because the old parts are garbage at once.
func (t *Table) resize(elements, keys int) {
	s, oldArray, oldNodes, oldFirst := t.heap, t.array, t.nodes, t.first
	keys = ceilPow2(keys)
	s.AllocateValue(int64(max(elements-len(oldArray), 0))*valueBytes + int64(max(keys-len(oldNodes), 0))*nodeBytes)
	s.Spend(int64(elements/8 + keys/2))
	if elements != len(oldArray) {
		t.array = s.parts.values.take(elements)
		copy(t.array, oldArray)
	}
	t.nodes, t.free = s.parts.nodes.take(keys), int32(keys)
	t.first, t.last, t.numberKeys = 0, 0, false
	for i := elements; i < len(oldArray); i++ {
		if v := oldArray[i]; !v.IsNil() {
			t.nodes[t.place(Int(i+1))-1].value = v
		}
	}
	for i := len(oldNodes) - 1; i >= 0; i-- {
		old := &oldNodes[i]
		if old.value.IsNil() {
			continue
		}
		if index := arrayIndex(old.key); old.key.IsNumber() && uint(index-1) < uint(elements) {
			t.array[index-1] = old.value
			continue
		}
		n := &t.nodes[t.place(old.key)-1]
		n.value, n.before = old.value, link(i+1)
	}
	if oldFirst != 0 {
		t.restoreOrder(oldNodes, oldFirst)
	}
}

// restoreOrder links the new nodes in the order of the old ones. On entry, each new node has the
// position of its old node in before.
func (t *Table) restoreOrder(old []node, first link) {
	for i := range t.nodes {
		if from := t.nodes[i].before; from != 0 {
			old[from-1].next = link(i + 1)
		}
	}
	for at := first; at != 0; at = old[at-1].after {
		if n := &old[at-1]; !n.value.IsNil() {
			t.linkLast(n.next)
		}
	}
}
