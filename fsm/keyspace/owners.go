package keyspace

import "encoding/binary"

// The server stores its own metadata as keys that clients cannot see. Their owner is a feature,
// such as leases, or a user whose replies ONCE keeps for retries.
//
// Each key in the hidden metadata database (Aside) contains the ID of its owner, so that each owner
// can have a memory quota. Usage is tracked on every change, which avoids scanning the database.

// AsideKey returns the hidden key for an owner and a name. tag is the hash tag that selects its
// slot.
func AsideKey(tag string, owner uint64, name []byte) []byte {
	key := append(append([]byte{'{'}, tag...), '}')
	return append(binary.BigEndian.AppendUint64(key, owner), name...)
}

// OwnerOf returns the owner in a result of AsideKey.
func OwnerOf(key []byte) uint64 {
	for i, c := range key {
		if c == '}' && len(key) >= i+9 {
			return binary.BigEndian.Uint64(key[i+1:])
		}
	}
	return 0
}

// UsedBy returns the owner's part of Used in bytes, excluding the expiry index.
func (db *DB) UsedBy(owner uint64) int64 { return db.owners[owner] }

// ObserveOwner makes the keyspace call changed whenever one of an owner's keys in Aside is added,
// modified or deleted, until Aside is flushed. changed must not keep name or use the keyspace.
func (ks *Keyspace) ObserveOwner(owner uint64, changed func(name []byte)) {
	ks.aside.observers = append(ks.aside.observers, observer{owner, changed})
}

type observer struct {
	owner   uint64
	changed func(name []byte)
}

// charge counts a change of the memory that an entry takes.
func (db *DB) charge(e *Entry, bytes int) {
	db.used += int64(bytes)
	if e.expires() {
		db.volatileUsed += int64(bytes)
	}
	if db.owners == nil {
		return
	}
	owner := OwnerOf(keyBytes(e.Key()))
	for _, o := range db.observers {
		if o.owner == owner {
			o.changed(keyBytes(e.Key()))
		}
	}
	if db.owners[owner] += int64(bytes); db.owners[owner] == 0 {
		delete(db.owners, owner)
	}
}

// newAside returns a database that tracks memory per owner.
func newAside() *DB {
	db := newDB()
	db.owners = map[uint64]int64{}
	return db
}
