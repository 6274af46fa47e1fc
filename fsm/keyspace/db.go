package keyspace

import (
	"math/bits"

	"github.com/quorate/quorate/internal/slab"
	"github.com/quorate/quorate/slots/hashslot"
)

// DB is one numbered database: a dictionary per hash slot.
type DB struct {
	slots  []Dense[Entry] // nil while the database was never written
	mem    *slab.Arena    // of its keys and short strings
	keys   int
	due    expires
	timed  timedHeap
	expect int              // keys that a loader expects in a slot; 0: it doesn't know
	used   int64            // bytes, by Entry.MemUsage, of all entries but those that are open
	owners map[uint64]int64 // bytes of used by whom they are for; nil: nobody has a share
	labels *labelIndex      // nil while no key has a label

	retention
	compaction   compaction
	volatileUsed int64    // The part of used that has an expiry.
	expirySum    [2]int64 // The sums of the high and low halves of all expiry times.

	observers []observer // see Keyspace.ObserveOwner
	tree      []uint32   // Fenwick tree over the slots' key counts, for random keys
}

func newDB() *DB { return &DB{mem: slab.NewArena()} }

// Len returns the number of keys, expired ones that are still there included.
func (db *DB) Len() int { return db.keys }

// Used estimates the bytes of memory that the keys take, as Keyspace.Used does.
func (db *DB) Used() int64 { return db.used + int64(db.due.n)*expiryCost }

// Expires returns the number of keys with an expiry.
func (db *DB) Expires() int { return db.due.n }

// Slot returns the dictionary of a slot. It must not be changed except through
// Keyspace.
func (db *DB) Slot(slot uint16) *Dense[Entry] {
	if db.slots == nil {
		return &Dense[Entry]{}
	}
	return &db.slots[slot]
}

// LookedUp is for a test of which keys commands use: builds that poison memory call it with each
// key that is looked up, unless it is nil.
var LookedUp func(key []byte)

// Find returns the entry of key, expired or not, or nil. The pointer is valid
// until the next change of the keyspace.
func (db *DB) Find(slot uint16, key []byte) *Entry {
	if slab.Poison && LookedUp != nil {
		LookedUp(key)
	}
	if db.slots == nil {
		return nil
	}
	if i := db.slots[slot].Find(key); i >= 0 {
		return db.slots[slot].At(i)
	}
	return nil
}

// ByRank returns the i-th key in slot order, 0 <= i < Len.
func (db *DB) ByRank(i int) *Entry {
	pos, rest := 0, uint32(i)
	for step := 1 << (bits.Len(hashslot.Count) - 1); step > 0; step >>= 1 {
		if next := pos + step; next <= hashslot.Count && db.tree[next] <= rest {
			pos = next
			rest -= db.tree[next]
		}
	}
	return db.slots[pos].At(int(rest))
}

// Scan visits about count keys from cursor on and returns the next cursor, 0 at
// the end. Slots go up, positions within a slot go down: every key that is
// there from the beginning to the end of an iteration is visited, whatever is
// added or deleted meanwhile; some may be visited twice. A slot is always
// finished in as many calls as its size needs.
func (db *DB) Scan(cursor uint64, count int, visit func(*Entry)) uint64 {
	slot, pos := int(cursor>>32&0xffff), int64(uint32(cursor)) // pos 0: from the slot's end
	for ; slot < hashslot.Count && db.slots != nil; slot, pos = slot+1, 0 {
		d := &db.slots[slot]
		i := int64(d.Len())
		if pos > 0 {
			i = min(i, pos-1)
		}
		for i--; i >= 0; i-- {
			if count <= 0 {
				return uint64(slot)<<32 | uint64(i+2)
			}
			visit(d.At(int(i)))
			count--
		}
		if count <= 0 && slot+1 < hashslot.Count && db.keysAfter(slot) {
			return uint64(slot+1) << 32
		}
	}
	return 0
}

// keysAfter reports whether a slot above slot holds a key.
func (db *DB) keysAfter(slot int) bool {
	var upTo uint32
	for i := slot + 1; i > 0; i -= i & -i {
		upTo += db.tree[i]
	}
	return int(upTo) < db.keys
}

func (db *DB) init() {
	if db.slots == nil {
		db.slots = make([]Dense[Entry], hashslot.Count)
		db.due.slots = db.slots
		db.tree = make([]uint32, hashslot.Count+1)
	}
}

// count notes that a slot has gained or lost keys.
func (db *DB) count(slot uint16, delta int) {
	db.keys += delta
	for i := int(slot) + 1; i <= hashslot.Count; i += i & -i {
		db.tree[i] += uint32(delta)
	}
}
