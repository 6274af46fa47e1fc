package keyspace

import (
	"math"
)

// Background expiry deletes keys in the order of the expiry index, but only in the slots that the
// shard currently serves.
//
// A key that has expired may have to stay for a while, because its slot is migrating. Such a key is
// parked: it moves to the end of the expiry index so that it does not hide the keys behind it. The
// key keeps its expiry time, and snapshots do not record that it is parked.
//
// Only keys that come due are parked. Taking all keys of a slot out of the index instead would cost
// time for each key while clients wait for the slot's handover.

// parkedAt is the position of parked keys in the expiry index.
const parkedAt = math.MaxInt64

// A parkedKey may since have been deleted, or given another expiry.
type parkedKey struct {
	slot uint16
	name []byte
}

// ParkExpired parks the key that NextExpired has just returned.
func (ks *Keyspace) ParkExpired() {
	_, x := ks.firstDue()
	x.parked = append(x.parked, parkedKey{x.item(0).slot, []byte(x.entry(x.item(0)).Key())})
	x.change(0, parkedAt)
	ks.parked = true
}

// ParkTimed parks the hash that NextTimed has just returned.
func (ks *Keyspace) ParkTimed() {
	db, top := ks.firstTimed()
	d := ks.DB(db)
	d.due.parked = append(d.due.parked, parkedKey{top.slot, keyBytes(top.key)})
	d.timed.change(top, parkedAt)
	ks.parked = true
}

// Unpark returns all parked keys and hashes to their places in the expiry index.
func (ks *Keyspace) Unpark() {
	if !ks.parked {
		return
	}
	ks.parked = false
	for _, d := range ks.all {
		for _, k := range d.due.parked {
			if i := d.slots[k.slot].Find(k.name); i >= 0 {
				d.unpark(d.slots[k.slot].At(i))
			}
		}
		d.due.parked = nil
	}
}

func (d *DB) unpark(e *Entry) {
	if e.expires() {
		d.due.change(e.trailer().position(), e.ExpireAt())
	}
	// For an open entry, Settle does this.
	if e.timedFields() > 0 && d.timed.has(e.Hash().big().due.noted) {
		d.timed.change(e.Hash().big().due.noted, e.Hash().NextExpiry())
	}
}
