package keyspace

import (
	"slices"
	"unsafe"

	"github.com/quorate/quorate/internal/slab"
)

// Keys, and strings and listpacks of hashes and sorted sets up to slab.Max bytes, lie in
// memory of their database, out of the collector's sight (package slab). Values come from the heap, and
// Settle brings those of the entries that were open there; until then commands do with a value what
// they like. What is freed stays as it is until Settle, so that nothing that a command has
// looked at goes away under it. For blocks that a snapshot shares, see retained.go.

// freed is a piece that nobody will need when the command has ended.
type freed struct {
	mem *slab.Arena
	p   unsafe.Pointer
}

// free frees a piece, if it is one, later.
func (ks *Keyspace) free(d *DB, p unsafe.Pointer) {
	if slab.Contains(p) {
		ks.freed = append(ks.freed, freed{d.mem, p})
		ks.newHoles++
	}
}

// release frees what isn't needed any more.
func (ks *Keyspace) release() {
	for _, f := range ks.freed {
		f.mem.Free(f.p)
	}
	ks.freeBacklog(freeAtOnce + len(ks.freed))
	clear(ks.freed)
	if ks.freed = ks.freed[:0]; cap(ks.freed) > keepOpened {
		ks.freed = nil
	}
	if len(ks.flushed) > 0 {
		ks.releaseFlushed()
	}
}

// releaseFlushed frees the flushed databases that no hook has seen.
func (ks *Keyspace) releaseFlushed() {
	ks.flushed = slices.DeleteFunc(ks.flushed, func(d *DB) bool {
		if slices.ContainsFunc(ks.hooks, func(h *beforeWrite) bool { return slices.Contains(h.dbs, d) }) {
			return false
		}
		ks.freed = slices.DeleteFunc(ks.freed, func(f freed) bool { return f.mem == d.mem })
		ks.backlog = slices.DeleteFunc(ks.backlog, func(b retainedBlocks) bool { return b.db == d })
		d.mem.Drop()
		return true
	})
}

// RetainsFlushed reports whether a flushed database has not been freed yet. Between commands, a hook
// is the only reason for that.
func (ks *Keyspace) RetainsFlushed() bool { return len(ks.flushed) > 0 }

// InSlabs returns how many bytes keys and values have there, with those that wait to be freed.
func (ks *Keyspace) InSlabs() (bytes int64) {
	for _, d := range ks.dbs {
		bytes += d.mem.Used()
	}
	return bytes + ks.aside.mem.Used()
}

// Drop frees all memory that isn't the collector's business, unless somebody has a hook. Nobody may
// look at the keyspace any more.
func (ks *Keyspace) Drop() {
	if len(ks.hooks) > 0 {
		return
	}
	ks.freed, ks.backlog = nil, nil
	for _, d := range ks.dbs {
		d.mem.Drop()
	}
	ks.aside.mem.Drop()
	ks.dbs, ks.aside = nil, newAside()
}

// shortKey is the length up to which a key gets its trailer only with its first expiry. Moving longer keys
// would let EXPIRE nearly double their memory until the next compaction.
const shortKey = 32

// newName returns a copy of key in the database's memory.
func (d *DB) newName(key []byte) Name {
	e := Entry{Name: Name{n: uint32(len(key))}}
	size := len(key)
	if size > shortKey {
		size, e.Spare = size+len(trailer{}), trailerBit
	}
	e.Name.p = allocKey(d.mem, size)
	block := e.keyBlock()
	clear(block[copy(block, key):])
	return e.Name
}

func allocKey(mem *slab.Arena, size int) *byte {
	if p := mem.Alloc(size); p != nil {
		return (*byte)(p)
	}
	return unsafe.SliceData(make([]byte, size))
}

// piece returns the piece that a value is in, or nil.
func (v *Value) piece() unsafe.Pointer {
	if slab.Contains(v.p) {
		return v.p
	}
	return nil
}

// isBytes reports whether a value is nothing but bytes: a string, or a list, hash or sorted set that
// is a listpack.
func (v *Value) isBytes() bool {
	switch v.kind {
	case KindString:
		return v.enc != encInt
	case KindList, KindHash, KindZSet:
		return v.cap != 0
	case KindSet, KindStream, KindObject:
	}
	return false
}

// SetTight declares whether memory is short. If so, values that have shrunk stay where they are, because
// moving them needs more memory until the holes are reused.
func (ks *Keyspace) SetTight(tight bool) { ks.tight = tight }

// hasShrunk reports whether a collection would take at most half of its memory in a new block.
func (v *Value) hasShrunk() bool {
	if v.kind == KindList && !v.isPackedList() {
		return v.List().bytes <= packedListBytes/2
	}
	return v.kind != KindString && v.isBytes() && int(v.len) <= cap(v.bytes())/2
}

// bring moves the value of an entry, which was at old before, into the database's memory if it belongs there.
func (ks *Keyspace) bring(d *DB, e *Entry, old unsafe.Pointer) {
	if e.Value.p == old && old != nil && (ks.tight || !e.hasShrunk()) {
		return
	}
	ks.free(d, old)
	if !e.isBytes() {
		if e.kind == KindList {
			ks.packList(d.mem, &e.Value)
		}
		return
	}
	if p := d.mem.Alloc(int(e.len)); p != nil {
		e.moveTo(p, e.bytes())
	} else if e.piece() != nil { // of another entry
		e.become(e.Clone())
	}
}

// moveTo makes a copy of b in a piece that has room for it the content.
func (v *Value) moveTo(p unsafe.Pointer, b []byte) {
	v.setBytes(append(unsafe.Slice((*byte)(p), slab.Round(len(b)))[:0], b...))
}

// setString makes what NewString(b) returns the value of an entry that isn't open.
func (ks *Keyspace) setString(d *DB, e *Entry, b []byte) {
	if e.overwrite(b) {
		return
	}
	if p := e.piece(); p != nil {
		ks.free(d, p)
	}
	if n, ok := ParseInt(b); ok {
		e.become(NewInt(n))
		return
	}
	p := d.mem.Alloc(len(b))
	if p == nil {
		e.become(NewText(b))
		return
	}
	e.moveTo(p, b)
	e.kind, e.enc = KindString, textEncoding(len(b))
}
