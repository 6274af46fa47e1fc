package search

import (
	"slices"

	"github.com/quorate/quorate/fsm/catalog"
	"github.com/quorate/quorate/fsm/keyspace"
)

// This file keeps a replica's search indexes consistent with its keys and with the replicated
// definitions from FT.CREATE. The keyspace reports each key before it changes, and Update reindexes
// those keys after the log entry. Work runs in the background: it scans existing keys into new
// indexes, and frees the old versions of documents that running queries (Readers) no longer need.

// Indexes holds all indexes of a replica. The zero value has none.
type Indexes struct {
	// Clock returns nanoseconds, for Info.IndexingNanos. If it is nil, nothing is measured.
	Clock func() int64
	// Exhausted reports whether the process is about to run out of memory. Freed then gets the error
	// of the index that was freed. Both may be nil.
	Exhausted func() bool
	Freed     func(error)

	ks        *keyspace.Keyspace
	now       int64
	databases []*database
	checked   int64 // The size of the shard at the last call of Exhausted.

	all     []*Index
	defined []catalog.Index
	bytes   int64
	vectors bool
}

// HasVectors reports whether an index has a vector field.
func (s *Indexes) HasVectors() bool { return s.vectors }

// All returns the indexes. The slice is valid until the next change.
func (s *Indexes) All() []*Index { return s.all }

// Find returns the index with the given name or alias, or nil.
func (s *Indexes) Find(db int, name string) *Index {
	if i := catalog.FindIndex(s.defined, db, name); i >= 0 {
		return s.all[i]
	}
	return nil
}

// MemUsage estimates the memory of all indexes in bytes, in constant time.
func (s *Indexes) MemUsage() int64 { return s.bytes }

// Cost estimates the bytes of MemUsage that deleting a key would free.
func (s *Indexes) Cost(db int, key string) (bytes int64) {
	for _, x := range s.all {
		if d := x.byKey[key]; d != nil && x.Def.DB == db && x.err == nil {
			bytes += x.cost(d)
		}
	}
	return bytes
}

// Update brings the indexes up to date after a log entry, and reports whether it has done anything. now
// is the shard's time.
func (s *Indexes) Update(ks *keyspace.Keyspace, defined []catalog.Index, now int64) (active bool) {
	s.ks, s.now = ks, now
	if len(defined) != len(s.defined) || len(defined) > 0 && &defined[0] != &s.defined[0] {
		s.redefine(defined)
		active = true
	}
	if len(s.all) > 0 {
		s.checkMemory()
	}
	for _, x := range s.all {
		if x.now = now; len(x.dirty) > 0 || x.needsCleanUp() {
			s.update(x)
			active = true
		}
		active = active || !x.Built()
	}
	return active
}

// update reindexes the changed keys.
func (s *Indexes) update(x *Index) {
	const largestReused = 256
	for key := range x.dirty {
		if x.err == nil {
			s.change(x, func() { x.reindex(key, x.entry(key)) })
		}
		if d := x.byKey[key]; d != nil {
			x.owed += 2 * x.cost(d)
		}
	}
	// Cleaning up faster than documents are added bounds the memory of old versions. Work does the rest.
	for d := x.nextToClean(); x.owed > 0 && d != nil; d = x.nextToClean() {
		x.owed -= x.cost(d)
		s.change(x, x.cleanUp)
	}
	x.owed = min(x.owed, 0)
	if len(x.dirty) > largestReused {
		x.dirty = map[string]struct{}{}
	}
	clear(x.dirty)
}

// change runs a step that changes one document of x, and accounts for its time and memory. Any
// index may be closed afterwards.
func (s *Indexes) change(x *Index, step func()) {
	before, start := x.MemUsage(), s.nanos()
	defer func() {
		x.nanos += s.nanos() - start
		s.bytes += x.MemUsage() - before
		s.checkMemory()
	}()
	defer s.contain(x)
	x.owner, x.checked = s, x.bytes
	step()
}

func (s *Indexes) nanos() int64 {
	if s.Clock == nil {
		return 0
	}
	return s.Clock()
}

// redefine keeps the contents that remain valid, and replaces the others.
func (s *Indexes) redefine(defined []catalog.Index) {
	type identity struct {
		id   uint64
		db   int
		name string
	}
	old := make(map[identity]*Index, len(s.all))
	for _, x := range s.all {
		old[identity{x.Def.ID, x.Def.DB, x.Def.Name}] = x
	}
	s.all, s.defined = make([]*Index, len(defined)), defined
	for i, def := range defined {
		key := identity{def.ID, def.DB, def.Name}
		if x := old[key]; x != nil {
			s.all[i] = x.successor(def)
		}
		if s.all[i] == nil {
			s.all[i] = newIndex(s.ks, def)
		} else {
			delete(old, key)
		}
	}
	for _, x := range old {
		x.close(ErrReplaced)
	}
	s.arrange()
	if s.ks.Observe(nil); len(defined) > 0 {
		s.ks.Observe(s)
	}
}

// arrange derives the other fields from all.
func (s *Indexes) arrange() {
	for _, db := range s.databases {
		if !slices.ContainsFunc(db.building, func(x *Index) bool { return x.err == nil && x.passes > 0 }) {
			db.cursor = 0
		}
		db.all, db.building = router{}, nil
	}
	s.bytes, s.vectors = 0, false
	for _, x := range s.all {
		if x.err != nil {
			continue
		}
		db := s.database(x.Def.DB)
		if db == nil {
			db = &database{number: x.Def.DB}
			s.databases = append(s.databases, db)
		}
		if db.all.add(x); x.passes > 0 || !x.Built() && x.stalled == nil {
			db.enroll(x)
		}
		x.now, s.bytes = s.now, s.bytes+x.MemUsage()
		for range x.Vectors() {
			s.vectors = true
		}
	}
	s.databases = slices.DeleteFunc(s.databases, func(db *database) bool { return db.all.byPrefix == nil })
}

// database returns nil if the database has no index.
func (s *Indexes) database(number int) *database {
	for _, db := range s.databases {
		if db.number == number {
			return db
		}
	}
	return nil
}

// Close frees the indexes, and ends their Readers.
func (s *Indexes) Close() {
	for _, x := range s.all {
		x.close(ErrReplaced)
	}
	*s = Indexes{}
}

// Changing implements keyspace.Observer.
func (s *Indexes) Changing(db int, key string, e *keyspace.Entry) {
	if indexed := s.database(db); indexed != nil {
		indexed.all.each(key, func(x *Index) { x.changing(key, e) })
	}
}

// Replacing implements keyspace.Observer.
func (s *Indexes) Replacing(db int) {
	replaced := false
	for i, x := range s.all {
		if x.Def.DB == db {
			x.close(ErrReplaced)
			s.all[i], replaced = newIndex(x.ks, s.defined[i]), true
		}
	}
	if replaced {
		s.arrange()
	}
}

// HasWork reports whether Work would do something. It needs only the read lock.
func (s *Indexes) HasWork() bool {
	return slices.ContainsFunc(s.databases, func(db *database) bool { return len(db.building) > 0 }) ||
		slices.ContainsFunc(s.all, (*Index).needsCleanUp)
}

// Work builds indexes, and removes what has expired or is no longer read. It takes small steps until
// proceed returns false or nothing is left.
func (s *Indexes) Work(proceed func() bool) {
	untidy := slices.Clone(s.all)
	for busy := true; busy; {
		untidy = slices.DeleteFunc(untidy, func(x *Index) bool { return !x.needsCleanUp() })
		busy = len(untidy) > 0
		for _, x := range untidy {
			if s.change(x, x.cleanUp); !proceed() {
				return
			}
		}
		for _, db := range s.databases {
			if len(db.building) == 0 {
				continue
			}
			if s.scan(db); !proceed() {
				return
			}
			busy = true
		}
	}
}
