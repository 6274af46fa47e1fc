package keyspace

// An Observer is told about every change to the keyspace before it happens. Search indexes use that
// to learn which keys to reindex. Unlike BeforeWrite, it learns the names of new keys, and does not
// delay the freeing of memory. It must not change the keyspace, or retain its arguments.
type Observer interface {
	// Changing announces a change to the value or expiry of a key. For a new key, e is nil, and the
	// call comes before it gets its value.
	Changing(db int, key string, e *Entry)
	// Replacing announces that a database is flushed or swapped.
	Replacing(db int)
}

// Observe sets the observer, or removes it if o is nil.
func (ks *Keyspace) Observe(o Observer) { ks.observer = o }

func (ks *Keyspace) replacing(db int) {
	if ks.observer != nil {
		ks.observer.Replacing(db)
	}
}
