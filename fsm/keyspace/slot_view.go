package keyspace

import (
	"unsafe"

	"github.com/quorate/quorate/internal/slab"
)

// SlotView is what a hash slot of a database was like at a moment: its entries in their
// order, with the values themselves. The slot goes on changing: Keep and Part must be called before,
// for what is about to.
type SlotView struct {
	denseView[Entry]
	mem    *slab.Arena   // that the entries' strings are in: it lives as long as somebody has it
	moved  map[*byte]int // The original positions of the entries that have moved, by name.
	passed int           // See Pass.
}

// slotChunk is how many entries are copied at once. An entry is 48 bytes with two
// pointers, each of which costs as much again while garbage is collected. It is a part of largeChunk.
const slotChunk = 16

// ViewSlot returns a view of a slot and the bytes that it takes.
func (db *DB) ViewSlot(slot uint16) (v *SlotView, bytes int) {
	d := db.Slot(slot)
	v = &SlotView{denseView: denseView[Entry]{of: d, n: d.Len(), size: slotChunk}, mem: db.mem}
	v.chunks = make([][]Entry, (v.n+slotChunk-1)/slotChunk)
	return v, int(unsafe.Sizeof(*v)) + len(v.chunks)*int(unsafe.Sizeof(v.chunks[0]))
}

// Len returns the number of entries.
func (v *SlotView) Len() int { return v.n }

// At returns the entry that was at position i, 0 <= i < Len.
func (v *SlotView) At(i int) *Entry { return v.at(i) }

// Pass declares that the first n entries are no longer needed, so Part and Each ignore them.
func (v *SlotView) Pass(n int) { v.passed = n }

// Each calls fn for the entries that were copied.
func (v *SlotView) Each(fn func(*Entry)) {
	for c, chunk := range v.chunks {
		for i := range chunk {
			if c*slotChunk+i >= v.passed {
				fn(&chunk[i])
			}
		}
	}
}

// Keep copies the entry e of the slot, which is about to be changed or to give up its
// place, and returns the bytes that it takes.
func (v *SlotView) Keep(e *Entry) (bytes int) {
	pos := v.position(e)
	if pos >= v.n || v.chunks[pos/slotChunk] != nil {
		return 0
	}
	v.keep(pos / slotChunk)
	return len(v.chunks[pos/slotChunk]) * int(unsafe.Sizeof(*e))
}

// Moved says that the last entry of the slot is about to take the place of another one.
func (v *SlotView) Moved() {
	last := v.of.Len() - 1
	if last < 0 || last >= v.n || !sameName(v.at(last), v.of.At(last)) {
		return // It is younger than the view, or has moved before.
	}
	if v.moved == nil {
		v.moved = map[*byte]int{}
	}
	v.moved[v.at(last).Name.p] = last
}

func (v *SlotView) position(e *Entry) int {
	if v.of.large != nil {
		return v.of.Find(keyBytes(e.Key()))
	}
	return int((uintptr(unsafe.Pointer(e)) - uintptr(unsafe.Pointer(unsafe.SliceData(v.of.items)))) / unsafe.Sizeof(*e))
}

// Part gives the copy of the entry e a value of its own, as that of the entry is about to be
// changed in place, and returns the bytes that it takes. A large collection is frozen instead: see
// Value.Frozen.
// It does nothing if they share none: because it was here before, or the entry was
// given another value, or is younger than the view.
func (v *SlotView) Part(e *Entry) (bytes int) {
	bytes = v.Keep(e)
	if c := v.sharing(e); c != nil {
		bytes += part(c)
	}
	return bytes
}

// Shares reports whether Part would copy or freeze the value of e.
func (v *SlotView) Shares(e *Entry) bool { return v.sharing(e) != nil }

// sharing returns the view's entry that shares its name and value with e, or nil.
func (v *SlotView) sharing(e *Entry) *Entry {
	pos := v.position(e)
	if pos >= v.n { // they only ever move towards the beginning
		return nil
	}
	if original, moved := v.moved[e.Name.p]; moved {
		pos = original
	}
	c := v.at(pos)
	if pos < v.passed || !sameName(c, e) || c.Value.p != e.Value.p || c.Value.p == nil || c.Value.kind != e.Value.kind {
		return nil
	}
	return c
}

// sameName reports whether two entries are copies of one: each has a name of its own.
func sameName(a, b *Entry) bool { return a.Name.p == b.Name.p && a.Name.n == b.Name.n }

func part(c *Entry) (bytes int) {
	v := &c.Value
	if v.kind != KindString && v.Large() {
		f := v.Freeze()
		c.SetValue(Value{body: body{p: unsafe.Pointer(f)}, kind: v.kind, enc: encFrozen})
		return f.Size()
	}
	c.SetValue(c.Clone())
	return c.MemUsage()
}

// Frozen returns what a copy has in the place of a large value, else nil. With it the copy's
// value can't be used.
func (v *Value) Frozen() *Frozen {
	if v.enc != encFrozen {
		return nil
	}
	return (*Frozen)(v.p)
}
