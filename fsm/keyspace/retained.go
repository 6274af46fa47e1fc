package keyspace

// A snapshot reads each slot through a SlotView, which preserves its earlier state while writes
// continue. Keys and small values are in blocks outside the Go heap, which are freed explicitly.
// This file keeps a block from being freed while a snapshot still needs it.
//
// A SlotView's copy of an entry refers to the entry's blocks. If the key gives one up, the views that
// refer to it take it over until they are closed. All other blocks are freed as usual, so a snapshot
// retains at most the data that it has not yet written, however long it takes.
//
// Copying the blocks instead would need no ownership, but deleting keys would then take memory.

import (
	"slices"
	"unsafe"

	"github.com/quorate/quorate/internal/slab"
)

// retention is the part of a DB that tracks its open views.
type retention struct {
	views   map[uint16][]*SlotView
	sharers map[unsafe.Pointer]int // For a block that several views have, their number minus one.
}

// retainedBlocks are the blocks that a closed view had taken over.
type retainedBlocks struct {
	db     *DB
	blocks []unsafe.Pointer
}

// freeAtOnce is how many blocks of closed views each command frees.
const freeAtOnce = 64

// freeOrRetain is free for a block of e whose value the hooks have not copied.
func (ks *Keyspace) freeOrRetain(d *DB, slot uint16, e *Entry, p unsafe.Pointer) {
	owners := 0
	for _, v := range d.views[slot] {
		if c, _ := v.copyOf(e); c != nil && slab.Contains(p) && (c.Value.p == p || unsafe.Pointer(c.Name.p) == p) {
			v.retained = append(v.retained, p)
			owners++
		}
	}
	if owners == 0 {
		ks.free(d, p)
	} else if owners > 1 {
		d.sharers[p] = owners - 1
	}
}

func (d *DB) openView(v *SlotView) {
	if d.views == nil {
		d.retention = retention{map[uint16][]*SlotView{}, map[unsafe.Pointer]int{}}
	}
	d.views[v.slot] = append(d.views[v.slot], v)
}

// CloseView ends a view of d at the next Settle. It needs exclusive access to the keyspace. Removing the last
// hook closes all views.
func (ks *Keyspace) CloseView(d *DB, v *SlotView) {
	if v == emptyView {
		return
	}
	if d.views[v.slot] = slices.DeleteFunc(d.views[v.slot], func(o *SlotView) bool { return o == v }); len(d.views[v.slot]) == 0 {
		delete(d.views, v.slot)
	}
	if len(v.retained) > 0 {
		ks.backlog, v.retained = append(ks.backlog, retainedBlocks{d, v.retained}), nil
	}
}

func (ks *Keyspace) closeAllViews() {
	for _, d := range ks.all {
		for slot := range d.views { // The order affects only addresses.
			for len(d.views[slot]) > 0 {
				ks.CloseView(d, d.views[slot][0])
			}
		}
	}
}

// freeBacklog frees up to n blocks of closed views.
func (ks *Keyspace) freeBacklog(n int) {
	for ; n > 0 && len(ks.backlog) > 0; n-- {
		b := &ks.backlog[0]
		switch p := b.blocks[0]; b.db.sharers[p] {
		case 0:
			b.db.mem.Free(p)
		case 1:
			if delete(b.db.sharers, p); len(b.db.sharers) == 0 {
				b.db.sharers = map[unsafe.Pointer]int{} // A map never shrinks.
			}
		default:
			b.db.sharers[p]--
		}
		if b.blocks = b.blocks[1:]; len(b.blocks) == 0 {
			*b, ks.backlog = retainedBlocks{}, ks.backlog[1:]
		}
	}
}
