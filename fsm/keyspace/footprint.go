package keyspace

import "unsafe"

// Footprint is the memory of a database's tables of keys and of its expiry queue, in bytes, for the
// server's memory reports. Unlike Keyspace.Used, it depends on allocated capacity, and so differs
// between replicas.
type Footprint struct{ Dictionaries, Expiries int64 }

// Footprint measures the database. It visits each hash slot, but no keys.
func (db *DB) Footprint() Footprint {
	f := Footprint{
		Expiries:     int64(db.due.n) * int64(unsafe.Sizeof(due{})),
		Dictionaries: int64(len(db.slots))*int64(unsafe.Sizeof(Dense[Entry]{})) + 4*int64(len(db.tree)),
	}
	for i := range db.slots {
		d := &db.slots[i]
		entries, index := cap(d.items), int64(len(d.index))*int64(unsafe.Sizeof(cell(0)))
		for s := 0; d.large != nil && s < len(d.large.directory); s += d.large.places(s) {
			entries, index = len(d.large.chunks)*largeChunk, index+segmentCells*int64(unsafe.Sizeof(largeCell{}))
		}
		f.Dictionaries += int64(entries)*int64(unsafe.Sizeof(Entry{})) + index
	}
	return f
}
