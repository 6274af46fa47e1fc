package keyspace

import (
	"slices"
	"unsafe"

	"github.com/quorate/quorate/internal/slab"
)

// Keys and small values are stored in blocks of slabs, outside the Go heap. After many deletions, a
// few remaining blocks can keep a slab's memory from being returned to the system.
//
// Compaction moves keys and values out of sparse slabs. It changes only their addresses, so each replica
// does it on its own. It pauses while a snapshot is open, because that shares the blocks.

// compaction is the state of a pass over one database.
type compaction struct {
	running bool
	cursor  uint64
}

// compactKeys is the number of keys in one step.
const compactKeys = 128

// Fragmented reports whether Compact has work to do.
func (ks *Keyspace) Fragmented() bool {
	return ks.mayCompact() && (len(ks.freed)+len(ks.backlog) > 0 || ks.aside.fragmented() || slices.ContainsFunc(ks.dbs, (*DB).fragmented))
}

func (ks *Keyspace) mayCompact() bool { return len(ks.hooks)+len(ks.opened) == 0 }

func (d *DB) fragmented() bool { return d.compaction.running || d.mem.Fragmented() }

// Compact does a short step of returning unused memory to the system. It returns false after a pass over
// all databases, or if it must pause. Like any change, it invalidates the keys and values that callers hold.
func (ks *Keyspace) Compact() (more bool) {
	switch {
	case !ks.mayCompact():
		return false
	case len(ks.freed)+len(ks.backlog) > 0:
		ks.release()
	case ks.compacted < len(ks.dbs):
		if !ks.dbs[ks.compacted].compact() {
			ks.compacted++
		}
	case !ks.aside.compact():
		ks.compacted = 0
		return false
	}
	return true
}

// TakeHoles returns how many blocks were freed since its last call. One step of Compact for each is enough
// to keep up with them.
func (ks *Keyspace) TakeHoles() (n int) {
	n, ks.newHoles = ks.newHoles, 0
	return n
}

func (d *DB) compact() (more bool) {
	if !d.fragmented() {
		return false
	}
	c := &d.compaction
	if !c.running {
		d.mem.BeginDrain()
	}
	c.cursor = d.Scan(c.cursor, compactKeys, d.evacuate)
	if c.running = c.cursor != 0; !c.running {
		d.mem.EndDrain()
	}
	return c.running
}

func (d *DB) evacuate(e *Entry) {
	if slab.Draining(unsafe.Pointer(e.Name.p)) {
		d.mem.Free(e.moveKey(d.mem, 0))
	}
	if old := e.Value.p; slab.Draining(old) {
		if p := d.mem.Alloc(int(e.len)); p != nil {
			e.moveTo(p, e.bytes())
			d.mem.Free(old)
		}
	}
}
