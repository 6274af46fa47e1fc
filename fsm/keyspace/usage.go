package keyspace

import (
	"math/bits"
	"slices"
	"unsafe"
)

// The memory that keys and values take is estimated, not measured: the number
// is a function of the state alone, so replicas agree on it whatever their
// allocators do and however they came to the state. It is kept up to date as
// keys change. A value that is about to change is taken out of the sum (open)
// and counted again when the command that changes it has ended (Settle).

const (
	// entryCost is what an entry of the keyspace takes beside its key and
	// value: itself and its place in the index, with the spare room of both.
	// It counts 16 bytes more than an Entry has, because old log entries depend on it.
	entryCost = 48 + 6 + 8
	// expiryCost is what an expiry takes in the heap of expiries.
	expiryCost = 16 + 4
)

// NewKeyCost is about what a small new key takes beside its bytes.
const NewKeyCost = entryCost + 32

// allocated returns about what the allocator sets aside for n bytes. The result is part of the effect
// of log entries, so it does not follow changes to the allocator.
func allocated(n int) int {
	switch {
	case n <= 0:
		return 0
	case n <= 8:
		return 8
	case n <= 256:
		return (n + 15) &^ 15
	}
	// Size classes of the heap lie about an eighth of their size apart, too.
	step := 1 << (bits.Len(uint(n-1)) - 4)
	return (n + step - 1) &^ (step - 1)
}

// MemUsage estimates the bytes of memory that the key and its value take. It
// depends on them and the encoding only, not on how they came to be. O(1).
func (e *Entry) MemUsage() int { return KeyCost(int(e.Name.n)) + e.Value.MemUsage() }

// KeyCost is the part of MemUsage that a key of n bytes takes, whatever its value.
func KeyCost(n int) int { return entryCost + allocated(n) }

// MemUsage is the part of an entry's that its value takes.
func (v *Value) MemUsage() int {
	switch v.Kind() {
	case KindList:
		if v.isPackedList() {
			return listUsage(1, int(v.len))
		}
		return v.List().MemUsage()
	case KindSet:
		return v.Set().MemUsage()
	case KindZSet:
		return int(v.ZSet().MemUsage())
	case KindHash:
		return v.Hash().MemUsage()
	case KindStream:
		return v.Stream().MemUsage()
	case KindObject:
		return v.Object().MemUsage()
	case KindString:
	}
	if _, ok := v.Int(); ok {
		return 0
	}
	return allocated(v.StrLen())
}

// opened is an entry that is not counted at the moment.
type opened struct {
	db    *DB
	slot  uint16
	timed uint32 // how many fields with an expiry it had
	moves uint64 // Keyspace.moves when entry was right
	entry *Entry
	key   string
	value unsafe.Pointer // of the value that it had, or nil
	noted *timedHash     // see timed_hashes.go
}

// Modify announces that the entry of a key is about to be changed in place, or its value
// to be moved to another key.
// Settle must follow when it is done.
func (ks *Keyspace) Modify(db int, slot uint16, e *Entry) {
	ks.touch(db, slot, Written{Value: e})
	if ks.open(ks.DB(db), slot, e); e.isPackedList() {
		ks.unpackList(&e.Value)
	}
}

// Overwrite makes a copy of b the value of an entry, whatever its value was. It
// needs no Settle.
func (ks *Keyspace) Overwrite(db int, slot uint16, e *Entry, b []byte) {
	ks.touch(db, slot, Written{Value: e})
	if e.Spare&openBit != 0 {
		e.become(NewString(b))
		return
	}
	d := ks.DB(db)
	before := e.MemUsage()
	d.timed.remove(e.takeTimed())
	ks.setString(d, e, b)
	d.charge(e, e.MemUsage()-before)
	d.noteLabels(e)
}

// open takes an entry out of the sum until Settle.
func (ks *Keyspace) open(d *DB, slot uint16, e *Entry) {
	if e.Spare&openBit == 0 {
		d.charge(e, -e.MemUsage())
		e.Spare |= openBit
		ks.opened = append(ks.opened, opened{d, slot, uint32(e.timedFields()), ks.moves, e, e.Key(), e.Value.p, e.takeTimed()})
	}
}

// Settle counts what was set or modified since the last call. Everything that
// changes the keyspace calls it at its end, before anybody asks for Used.
func (ks *Keyspace) Settle() {
	if len(ks.opened) > 0 {
		ks.settle()
	}
	if len(ks.freed)+len(ks.backlog)+len(ks.flushed) > 0 {
		ks.release()
	}
}

func (ks *Keyspace) settle() {
	for i := range ks.opened {
		o := &ks.opened[i]
		e := o.entry
		if o.moves != ks.moves {
			e = o.db.Find(o.slot, keyBytes(o.key)) // it may lie elsewhere, or be gone
		}
		if e == nil || e.Spare&openBit == 0 {
			ks.free(o.db, o.value)
			o.db.timed.remove(o.noted)
			continue
		}
		e.Spare &^= openBit
		ks.bring(o.db, e, o.value)
		o.db.charge(e, e.MemUsage())
		o.db.noteLabels(e)
		ks.noteTimed(o.db, o.slot, e, o.noted)
		ks.newExpiries += max(e.timedFields()-int(o.timed), 0)
	}
	if cap(ks.opened) > keepOpened {
		ks.opened = nil
		return
	}
	clear(ks.opened)
	ks.opened = ks.opened[:0]
}

// keepOpened is the number of entries above which room for them isn't kept.
const keepOpened = 1024

// forget takes an entry that is about to be deleted out of the sum and the indexes.
func (d *DB) forget(e *Entry) {
	if d.labels != nil {
		d.unindex(e.Key())
	}
	if e.Spare&openBit == 0 {
		d.charge(e, -e.MemUsage())
		d.timed.remove(e.takeTimed())
	}
}

// Used estimates the bytes of memory that all keys and values take.
func (ks *Keyspace) Used() (bytes int64) {
	for _, d := range ks.dbs {
		bytes += d.Used()
	}
	return bytes + ks.aside.Used()
}

// Recount computes what Used returns by looking at every key: for tests.
func (ks *Keyspace) Recount() (bytes int64) {
	for _, d := range append(slices.Clone(ks.dbs), ks.aside) {
		if d.keys == 0 {
			continue
		}
		for slot := range d.slots {
			for i := range d.slots[slot].Len() {
				e := d.slots[slot].At(i)
				bytes += int64(e.MemUsage())
				if e.expires() {
					bytes += expiryCost
				}
			}
		}
	}
	return bytes
}

// Cost estimates the bytes that deleting the entry would free.
func (e *Entry) Cost() int64 {
	if e.expires() {
		return int64(e.MemUsage()) + expiryCost
	}
	return int64(e.MemUsage())
}

// UsedInSlot returns the bytes of a slot's keys in all databases. It visits each of them.
func (ks *Keyspace) UsedInSlot(slot uint16) (bytes int64) {
	for _, d := range ks.all {
		for i := range d.inSlot(slot) {
			bytes += int64(d.slots[slot].At(i).MemUsage())
		}
	}
	return bytes
}

// VolatileUsed returns the part of Used that clients' keys with an expiry take.
func (ks *Keyspace) VolatileUsed() (bytes int64) {
	for _, db := range ks.expiring {
		if d := ks.DB(db); db != Aside {
			bytes += d.volatileUsed + int64(d.due.n)*expiryCost
		}
	}
	return bytes
}

// counted returns what an entry adds to DB.used at the moment.
func (e *Entry) counted() int64 {
	if e.Spare&openBit != 0 {
		return 0
	}
	return int64(e.MemUsage())
}

// Volatile returns the number of keys with an expiry, in all databases.
func (ks *Keyspace) Volatile() int { return ks.VolatileAll() - ks.aside.Expires() }

// VolatileAll is Volatile with what lies aside.
func (ks *Keyspace) VolatileAll() int {
	n := 0
	for _, db := range ks.expiring {
		n += ks.DB(db).due.n
	}
	return n
}

// VolatileAt returns one of the keys with an expiry, 0 <= i < VolatileAll, in no
// particular order, and its database.
func (ks *Keyspace) VolatileAt(i int) (db int, e *Entry) {
	for _, db := range ks.expiring {
		d := ks.DB(db)
		if i < d.due.n {
			return db, d.due.entry(d.due.item(i))
		}
		i -= d.due.n
	}
	return 0, nil
}

// Len returns the number of keys of all databases.
func (ks *Keyspace) Len() (n int) {
	for _, d := range ks.dbs {
		n += d.keys
	}
	return n
}

// ExpiryCost is the memory that a key needs for an expiry time.
const ExpiryCost = expiryCost
