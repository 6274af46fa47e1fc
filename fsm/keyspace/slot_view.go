package keyspace

import (
	"math/bits"
	"slices"
	"unsafe"

	"github.com/quorate/quorate/internal/slab"
)

// SlotView is what a hash slot of a database was like at a moment: its entries in their
// order, with the values themselves. The slot goes on changing: Keep and Part must be called before,
// for what is about to.
type SlotView struct {
	of       *Dense[Entry]
	n        int
	runs     []keptRun
	mem      *slab.Arena // Keeps the blocks of a flushed database alive.
	slot     uint16
	retained []unsafe.Pointer // See retained.go.
	moved    map[string]int   // The original positions of the entries that have moved, by key.
	passed   int              // See Pass.
}

// A keptRun has the copies among runLength consecutive entries. Copying whole runs would duplicate most
// entries once random writes have changed a few percent of them.
type keptRun struct {
	present uint64 // A bit for each position.
	copies  []Entry
}

const runLength = 64

// find returns where the copy of the entry at pos belongs, and whether it exists.
func (r *keptRun) find(pos int) (i int, found bool) {
	bit := uint64(1) << (uint(pos) % runLength)
	return bits.OnesCount64(r.present & (bit - 1)), r.present&bit != 0
}

// emptyView stands for all empty slots, and never changes.
var emptyView = &SlotView{of: new(Dense[Entry])}

// ViewSlot returns a view of a slot and the bytes that it takes. It is for a hook of BeforeWrite.
func (db *DB) ViewSlot(slot uint16) (v *SlotView, bytes int) {
	if db.inSlot(slot) == 0 {
		return emptyView, 0
	}
	d := &db.slots[slot]
	v = &SlotView{of: d, n: d.Len(), runs: make([]keptRun, (d.Len()+runLength-1)/runLength), mem: db.mem, slot: slot}
	db.openView(v)
	return v, int(unsafe.Sizeof(*v)) + len(v.runs)*int(unsafe.Sizeof(keptRun{}))
}

// Len returns the number of entries.
func (v *SlotView) Len() int { return v.n }

// At returns the entry that was at position i, 0 <= i < Len. It is valid until the next change.
func (v *SlotView) At(i int) *Entry {
	run := &v.runs[i/runLength]
	if k, found := run.find(i); found {
		return &run.copies[k]
	}
	return v.of.At(i)
}

// Pass declares that the first n entries are no longer needed, so Part and Each ignore them.
func (v *SlotView) Pass(n int) {
	if v != emptyView {
		v.passed = n
	}
}

// Each calls fn for the entries that were copied.
func (v *SlotView) Each(fn func(*Entry)) {
	for pos := v.passed; pos < v.n; pos += runLength - pos%runLength {
		run := &v.runs[pos/runLength]
		for i, _ := run.find(pos); i < len(run.copies); i++ {
			fn(&run.copies[i])
		}
	}
}

// Keep copies the entry e of the slot, which is about to be changed or to give up its
// place, and returns the bytes that it takes.
func (v *SlotView) Keep(e *Entry) (bytes int) {
	pos := v.position(e)
	if pos >= v.n {
		return 0
	}
	run := &v.runs[pos/runLength]
	i, found := run.find(pos)
	if found {
		return 0
	}
	run.present |= 1 << (pos % runLength)
	if run.copies = slices.Insert(run.copies, i, *e); e.hasTrailer() { // It changes in place.
		run.copies[i].Name.p, bytes = &slices.Clone(e.keyBlock())[0], len(e.keyBlock())
	}
	return bytes + int(unsafe.Sizeof(*e))
}

// Moved says that the last entry of the slot is about to take the place of another one.
func (v *SlotView) Moved() {
	last := v.of.Len() - 1
	if last < 0 || last >= v.n || v.At(last).Key() != v.of.At(last).Key() {
		return // It is younger than the view, or has moved before.
	}
	if v.moved == nil {
		v.moved = map[string]int{}
	}
	v.moved[v.At(last).Key()] = last
}

func (v *SlotView) position(e *Entry) int {
	if v == emptyView {
		return 0
	}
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

// copyOf returns the view's entry at the original position of e, or nil. If e is younger than the view,
// that may be another key.
func (v *SlotView) copyOf(e *Entry) (c *Entry, pos int) {
	if pos = v.position(e); pos >= v.n { // Entries move only towards the beginning.
		return nil, 0
	}
	if original, moved := v.moved[e.Key()]; moved {
		pos = original
	}
	return v.At(pos), pos
}

// sharing returns the view's entry that shares its name and value with e, or nil.
func (v *SlotView) sharing(e *Entry) *Entry {
	c, pos := v.copyOf(e)
	if c == nil || pos < v.passed || c.Value.p != e.Value.p || c.Value.p == nil || c.enc == encInt || c.Key() != e.Key() || c.Value.kind != e.Value.kind {
		return nil
	}
	return c
}

func part(c *Entry) (bytes int) {
	v := &c.Value
	if v.kind != KindString && v.Large() {
		f := v.Freeze()
		c.SetValue(Value{body{p: unsafe.Pointer(f), kind: v.kind, enc: encFrozen}})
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
