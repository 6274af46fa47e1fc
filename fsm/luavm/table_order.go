package luavm

// This file defines the order in which next and pairs traverse a Lua table. It must be the same on
// every replica.
//
// A traversal visits the array part, then the other number keys in the order in which Redis visits
// them, and then all other keys in insertion order.
//
// Redis's order would be possible for strings too. But every release has documented insertion
// order, and stored data depends on it, for example set members that cjson.encode has produced.

// After returns the entry that follows a key, as Lua's next function does. Unlike a Cursor, it may
// be used while a script changes the table.
func (t *Table) After(key Value) (next, value Value) {
	c, ok := t.cursorAt(key)
	if !ok {
		t.heap.owner.fail("invalid key to 'next'")
	}
	return t.Next(&c)
}

// Cursor is a position in a traversal. The zero Cursor is before the first entry.
//
// Positions up to the size of both parts together count array elements and then nodes. A negative
// position is the negated link of the node that was last visited in insertion order.
type Cursor int

// Next returns the entry after the cursor and advances the cursor. The key is nil at the end.
// No keys may be added to the table while a cursor is in use.
func (t *Table) Next(c *Cursor) (key, value Value) {
	at := t.first
	if i := int(*c); i >= 0 {
		for ; i < len(t.array); i++ {
			if v := t.array[i]; !v.IsNil() {
				t.advance(c, i+1)
				return Int(i + 1), v
			}
		}
		for ; t.numberKeys && i < len(t.array)+len(t.nodes); i++ {
			if n := &t.nodes[i-len(t.array)]; n.key.IsNumber() && !n.value.IsNil() {
				t.advance(c, i+1)
				return n.key, n.value
			}
		}
		t.advance(c, i)
	} else {
		at = t.nodes[-i-1].after
	}
	for ; at != 0; at = t.nodes[at-1].after {
		if n := &t.nodes[at-1]; !n.value.IsNil() {
			*c = Cursor(-at)
			return n.key, n.value
		}
		t.heap.fuel--
	}
	return Value{}, Value{}
}

// advance moves a cursor forward and charges for the empty positions on the way.
func (t *Table) advance(c *Cursor, to int) {
	t.heap.fuel -= int64(to-int(*c)) >> 3
	*c = Cursor(to)
}

// cursorAt returns the position of a key, or the start for nil. It reports false if the table has
// no such key.
func (t *Table) cursorAt(key Value) (Cursor, bool) {
	if key.IsNil() {
		return 0, true
	}
	if !key.IsNumber() {
		at := t.findNode(t.prepare(key))
		return Cursor(-at), at != 0
	}
	if i := arrayIndex(key); uint(i-1) < uint(len(t.array)) {
		return Cursor(i), true
	}
	at := t.findNode(key)
	return Cursor(len(t.array) + int(at)), at != 0
}

// join makes b follow a in insertion order. Either may be zero, for an end of the list.
func (t *Table) join(a, b link) {
	if a == 0 {
		t.first = b
	} else {
		t.nodes[a-1].after = b
	}
	if b == 0 {
		t.last = a
	} else {
		t.nodes[b-1].before = a
	}
}

func (t *Table) linkLast(at link) {
	t.join(t.last, at)
	t.join(at, 0)
}

func (t *Table) linked(at link) bool { return t.nodes[at-1].before != 0 || t.first == at }

func (t *Table) unlink(at link) {
	if n := &t.nodes[at-1]; t.linked(at) {
		t.join(n.before, n.after)
	}
}
