package keyspace

import (
	"container/heap"
	"math"
)

// A key that has expired may have to stay for a while, because its slot is migrating. Such a key is
// parked: it moves to the end of the expiry index so that it does not hide the keys behind it. The
// key keeps its expiry time, and snapshots do not record that it is parked.
//
// Only keys that come due are parked. Taking all keys of a slot out of the index instead would cost
// time for each key while clients wait for the slot's handover.

// parkedAt is the position of parked keys in the expiry index.
const parkedAt = math.MaxInt64

// ParkExpired parks the key that NextExpired has just returned.
func (ks *Keyspace) ParkExpired() {
	ks.due.change(0, parkedAt)
	ks.parked = true
}

// ParkTimed parks the hash that NextTimed has just returned.
func (ks *Keyspace) ParkTimed() {
	ks.timed.heap[0].at = parkedAt
	heap.Fix(&ks.timed.heap, 0)
	ks.parked = true
}

// Unpark returns all parked keys and hashes to their places in the expiry index. If there are any,
// it walks the whole index.
func (ks *Keyspace) Unpark() {
	if !ks.parked {
		return
	}
	ks.parked = false
	// An item moves towards the root, and so only past items that were already visited.
	for i := range ks.due.n {
		if ks.due.item(i).at == parkedAt {
			ks.due.change(i, ks.due.expiry(i))
		}
	}
	ks.sortTimed(func(n *timedHash) {
		if n.at == parkedAt {
			n.at = ks.DB(long(n.db)).Find(n.slot, keyBytes(n.key)).Hash().NextExpiry()
		}
	})
}

// expiry returns the expiry time of the key at heap index i, even if it is parked.
func (x *expires) expiry(i int) int64 {
	if d := x.item(i); d.at == parkedAt {
		return x.entry(d).ExpireAt()
	}
	return x.item(i).at
}
