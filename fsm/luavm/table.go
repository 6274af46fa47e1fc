package luavm

import (
	"math"

	"github.com/quorate/quorate/fsm/luavm/number"
)

// A table has an array part and a hash part, as described in "The Implementation of Lua 5.0"
// (Ierusalimschy, de Figueiredo and Celes, 2005). The hash part is a chained scatter table with
// Brent's variation.
//
// A Go map would be simpler, but scripts can observe the layout: the length of a table with holes
// and the order of its number keys both depend on it. So keys are placed, and both parts resized,
// exactly as in Redis.

// Table is a Lua table. It belongs to the State that created it, and charges that State's budget.
type Table struct {
	array []Value
	nodes []node // empty, or a power of two
	meta  *Table
	heap  *heap
	id    uint32
	free  int32 // the nodes from this index on have been used

	first, last link // the keys that are not numbers, in insertion order
	numberKeys  bool // the hash part may have number keys
	readOnly    bool
	mark        uint8 // see collect.go
}

// link is the index of a node plus one. Zero means no node.
type link int32

// node is an entry of the hash part. Deleting a key only clears its value, so that a traversal can
// continue from it.
type node struct {
	key, value    Value
	next          link // in the collision chain
	before, after link // in insertion order
}

// NewTable returns a table with space for the given numbers of array elements and other keys.
func (s *State) NewTable(elements, keys int) *Table {
	s.AllocateValue(tableBytes)
	t := &s.tables.take(1)[0]
	t.heap, t.id = &s.heap, s.NewID()
	if elements > 0 || keys > 0 {
		t.resize(elements, keys)
	}
	return t
}

// NewList returns a table in which setting the elements 1 to n allocates nothing. Its layout is the
// one that appending them to an empty table produces.
func (s *State) NewList(n int) *Table { return s.NewTable(min(ceilPow2(n), max(n, maxArray)), 0) }

// Metatable returns the table's metatable, or nil.
func (t *Table) Metatable() *Table { return t.meta }

// SetMetatable sets or removes the table's metatable.
func (t *Table) SetMetatable(meta *Table) {
	t.checkWritable()
	t.meta = meta
}

// SetReadOnly makes every change to the table an error. It is for tables of the Setup stage.
func (t *Table) SetReadOnly() { t.readOnly = true }

// IsList reports true only if all keys of the table are numbers.
func (t *Table) IsList() bool { return t.first == 0 }

// ReadOnly reports whether changes to the table are errors.
func (t *Table) ReadOnly() bool { return t.readOnly }

func (t *Table) checkWritable() {
	if t.readOnly {
		t.heap.owner.fail("Attempt to modify a readonly table")
	}
	t.heap.Modify(t.id)
}

// Get returns t[key] without using metamethods.
func (t *Table) Get(key Value) Value {
	if p := t.find(t.prepare(key)); p != nil {
		return *p
	}
	return Value{}
}

// GetInt returns t[i] without using metamethods.
func (t *Table) GetInt(i int) Value {
	if uint(i-1) < uint(len(t.array)) {
		return t.array[i-1]
	}
	return t.Get(Int(i))
}

// Set sets t[key] without using metamethods.
func (t *Table) Set(key, value Value) {
	t.checkWritable()
	*t.slot(t.prepare(key), value) = value
}

// SetInt sets t[i] without using metamethods.
func (t *Table) SetInt(i int, value Value) {
	t.checkWritable()
	if uint(i-1) < uint(len(t.array)) {
		t.array[i-1] = value
		return
	}
	*t.slot(Int(i), value) = value
}

// SetField sets t[name] without using metamethods.
func (t *Table) SetField(name string, value Value) { t.Set(String(name), value) }

// Replace changes the value of a key that was set earlier. It is for the host: it applies to
// read-only tables too, and does not count as a modification.
func (t *Table) Replace(key, value Value) { *t.find(t.prepare(key)) = value }

// setList stores the positional elements of a constructor after the given number of earlier ones.
func (t *Table) setList(offset int, values []Value) {
	if last := offset + len(values); last > len(t.array) {
		t.resize(last, len(t.nodes))
	}
	t.heap.Spend(int64(len(values)) / valuesPerStep)
	copy(t.array[offset:], values)
}

// prepare returns the form of a key that find and slot require.
func (t *Table) prepare(key Value) Value {
	if !key.IsString() {
		return key
	}
	t.heap.fuel -= int64(key.bits & lengthMask / hashBytesPerStep)
	return key.hashed()
}

// find returns the location of a key's value, or nil if the key has none.
func (t *Table) find(key Value) *Value {
	if key.IsNumber() {
		if i := arrayIndex(key); uint(i-1) < uint(len(t.array)) {
			return &t.array[i-1]
		}
	}
	if at := t.findNode(key); at != 0 {
		return &t.nodes[at-1].value
	}
	return nil
}

// arrayIndex returns a number as an int if it is one that fits into 32 bits, and otherwise zero.
func arrayIndex(v Value) int {
	if i := number.Int32(v.Float()); float64(i) == v.Float() {
		return int(i)
	}
	return 0
}

func (t *Table) findNode(key Value) link {
	if key.IsString() {
		return t.findString(key)
	}
	if len(t.nodes) == 0 || key.IsNil() {
		return 0
	}
	for at := t.home(key); at != 0; at = t.nodes[at-1].next {
		k := t.nodes[at-1].key
		if k.ptr == key.ptr && (k.bits == key.bits || key.IsNumber() && k.Float() == key.Float()) {
			return at
		}
		t.heap.fuel-- // a script can make all keys collide
	}
	return 0
}

// findString is findNode for a string whose hash is cached.
func (t *Table) findString(key Value) link {
	if len(t.nodes) == 0 {
		return 0
	}
	for at := link(int(key.bits>>hashShift)&(len(t.nodes)-1)&hashMask) + 1; at != 0; {
		n := &t.nodes[at-1]
		if n.key.bits == key.bits && !n.key.IsNumber() {
			if n.key.ptr == key.ptr || n.key.str() == key.str() {
				return at
			}
			t.heap.fuel -= int64(key.bits & lengthMask / bytesPerStep)
		}
		t.heap.fuel--
		at = n.next
	}
	return 0
}

// home returns the node at which the collision chain of a key starts.
func (t *Table) home(key Value) link {
	mask := uint32(len(t.nodes) - 1)
	var h uint32
	switch key.Kind() {
	case KindString:
		return link(uint32(key.bits>>hashShift)&hashMask&mask) + 1
	case KindBool:
		if key.Truthy() {
			return link(1&mask) + 1
		}
	case KindNumber:
		if key.Float() != 0 {
			h = uint32(key.bits) + uint32(key.bits>>32)
		}
	case KindTable:
		h = key.Table().id
	case KindFunction:
		h = key.Function().id
	case KindThread:
		h = key.Coroutine().id
	}
	return link(h%(mask|1)) + 1
}

// slot returns the location at which a key is about to get a value, and adds the key if necessary.
// Assigning nil takes up a node, as in Redis, but gives the key no place in the insertion order.
func (t *Table) slot(key, value Value) *Value {
	if key.IsNumber() {
		if i := arrayIndex(key); uint(i-1) < uint(len(t.array)) {
			return &t.array[i-1]
		}
	}
	at := t.findNode(key)
	if at == 0 {
		if key.IsNil() {
			t.heap.owner.fail("table index is nil")
		}
		if key.IsNumber() && math.IsNaN(key.Float()) {
			t.heap.owner.fail("table index is NaN")
		}
		if at = t.place(key); at == 0 {
			t.rehash(key)
			return t.slot(key, value)
		}
	}
	if !key.IsNumber() && !value.IsNil() && !t.linked(at) {
		t.linkLast(at)
	}
	return &t.nodes[at-1].value
}

// Len returns the length of the table as the # operator does. If the table has holes, the result
// is the border that a binary search finds.
func (t *Table) Len() int {
	n := len(t.array)
	if n > 0 && t.array[n-1].IsNil() {
		low, high := 0, n
		for high-low > 1 {
			if mid := (low + high) >> 1; t.array[mid-1].IsNil() {
				high = mid
			} else {
				low = mid
			}
		}
		return low
	}
	if !t.numberKeys {
		return n
	}
	return t.lenBeyond(n)
}

// lenBeyond searches the hash part for a border at or after low.
func (t *Table) lenBeyond(low int) int {
	present := func(i int) bool {
		t.heap.fuel--
		return !t.GetInt(i).IsNil()
	}
	high := low + 1
	for ; present(high); low, high = high, 2*high {
		if 2*int64(high) > math.MaxInt32-2 {
			n := 0
			for present(n + 1) {
				n++
			}
			return n
		}
	}
	for high-low > 1 {
		if mid := low + (high-low)>>1; present(mid) {
			low = mid
		} else {
			high = mid
		}
	}
	return low
}
