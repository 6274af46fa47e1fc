package keyspace

// This file finds the hash with the next field to expire (HEXPIRE), so that background expiry need
// not scan the keys. A key's entry is "open" from the start of a change until Keyspace.Settle.
//
// Each database has a heap of its hashes whose fields expire. A hash refers to its item. While the entry
// is open, the keyspace holds the item instead, because the hash may be replaced or move to another key.
//
// Leaving outdated items in the heap would need no such care, but counting or removing them would then
// take a lookup of every hash while clients wait.

import (
	"container/heap"
	"slices"
	"strings"
)

// A timedHash is a key whose hash has fields that expire.
type timedHash struct {
	at   int64 // When the first one does.
	key  string
	pos  uint32
	slot uint16
}

type timedHeap []*timedHash

func (h timedHeap) Len() int { return len(h) }

func (h timedHeap) Less(i, j int) bool {
	return h[i].at < h[j].at || h[i].at == h[j].at && h[i].key < h[j].key
}

func (h timedHeap) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].pos, h[j].pos = uint32(i), uint32(j)
}

// Push implements heap.Interface.
func (h *timedHeap) Push(x any) { *h = append(*h, x.(*timedHash)) }

// Pop implements heap.Interface.
func (h *timedHeap) Pop() any {
	last := len(*h) - 1
	top := (*h)[last]
	if (*h)[last], *h = nil, (*h)[:last]; last == 0 {
		*h = nil
	}
	return top
}

func (h timedHeap) has(n *timedHash) bool { return n != nil && int(n.pos) < len(h) && h[n.pos] == n }

func (h *timedHeap) change(n *timedHash, at int64) {
	if n.at != at {
		n.at = at
		heap.Fix(h, int(n.pos))
	}
}

// remove accepts nil.
func (h *timedHeap) remove(n *timedHash) {
	if h.has(n) {
		heap.Remove(h, int(n.pos))
	}
}

// takeTimed detaches the item of an entry that is not open, and returns it or nil.
func (e *Entry) takeTimed() (n *timedHash) {
	if e.timedFields() > 0 {
		due := e.Hash().big().due
		n, due.noted = due.noted, nil
	}
	return n
}

// noteTimed updates the heap for a new or changed entry, whose item was n or nil. A hidden hash is still
// incomplete, and does not expire: see fsm/migration_large_values.go.
func (ks *Keyspace) noteTimed(d *DB, slot uint16, e *Entry, n *timedHash) {
	if e.timedFields() == 0 || d == ks.aside {
		d.timed.remove(n)
		return
	}
	if len(d.timed) == 0 {
		ks.mayExpire(slices.Index(ks.dbs, d))
	}
	if at := e.Hash().NextExpiry(); d.timed.has(n) {
		d.timed.change(n, at)
	} else {
		n = &timedHash{at, strings.Clone(e.Key()), uint32(len(d.timed)), slot}
		heap.Push(&d.timed, n)
	}
	e.Hash().big().due.noted = n
}

// firstTimed returns the lowest database with the earliest field expiry, and its item, or nil.
func (ks *Keyspace) firstTimed() (db int, first *timedHash) {
	for _, i := range ks.expiring {
		if h := ks.DB(i).timed; len(h) > 0 && (first == nil || h[0].at < first.at) {
			db, first = i, h[0]
		}
	}
	return db, first
}

// NextTimed returns when the next field expires, and the key of its hash, as of the last Settle.
func (ks *Keyspace) NextTimed() (at int64, db int, slot uint16, key []byte, ok bool) {
	db, top := ks.firstTimed()
	if top == nil {
		return 0, 0, 0, nil, false
	}
	return top.at, db, top.slot, []byte(top.key), true
}

// Timed returns how many keys of a database have fields that expire.
func (ks *Keyspace) Timed(db int) (n int) { return len(ks.DB(db).timed) }
