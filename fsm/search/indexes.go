package search

import (
	"slices"

	"github.com/quorate/quorate/fsm/catalog"
	"github.com/quorate/quorate/fsm/keyspace"
)

// Indexes holds all indexes of a replica. The zero value has none.
type Indexes struct {
	// Clock returns nanoseconds, for Info.IndexingNanos. If it is nil, nothing is measured.
	Clock func() int64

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
		if d := x.byKey[key]; d != nil && x.Def.DB == db {
			bytes += x.cost(d)
		}
	}
	return bytes
}

// Update brings the indexes up to date after a log entry, and reports whether it has done anything. now
// is the shard's time.
func (s *Indexes) Update(ks *keyspace.Keyspace, defined []catalog.Index, now int64) (active bool) {
	if len(defined) != len(s.defined) || len(defined) > 0 && &defined[0] != &s.defined[0] {
		s.redefine(ks, defined)
		active = true
	}
	s.bytes = 0
	for _, x := range s.all {
		if x.now = now; x.err == nil && len(x.dirty) > 0 || x.hasWork() {
			s.timed(x, x.update)
			active = true
		}
		s.bytes += x.MemUsage()
	}
	return active
}

func (s *Indexes) timed(x *Index, work func()) {
	if s.Clock != nil {
		start := s.Clock()
		defer func() { x.nanos += s.Clock() - start }()
	}
	work()
}

// redefine keeps the indexes whose contents remain valid, and replaces the others.
func (s *Indexes) redefine(ks *keyspace.Keyspace, defined []catalog.Index) {
	old := make(map[uint64]*Index, len(s.all))
	for _, x := range s.all {
		old[contentKey(x.Def)] = x
	}
	s.all, s.defined, s.vectors = nil, defined, false
	for _, def := range defined {
		key := contentKey(def)
		x := old[key]
		if x == nil {
			x = newIndex(ks, def)
		}
		x.adopt(def)
		delete(old, key)
		s.all = append(s.all, x)
		for range x.Vectors() {
			s.vectors = true
		}
	}
	for _, x := range old {
		x.close(ErrReplaced)
	}
	if ks.Observe(nil); len(defined) > 0 {
		ks.Observe(s)
	}
}

// contentKey identifies the parts of a definition on which the contents depend.
func contentKey(def catalog.Index) uint64 {
	def.Synonyms = nil
	return def.Fingerprint()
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
	for _, x := range s.all {
		if x.Def.DB == db && x.err == nil && x.Schema.Covers(key) {
			x.changing(key, e)
		}
	}
}

// Replacing implements keyspace.Observer.
func (s *Indexes) Replacing(db int) {
	for i, x := range s.all {
		if x.Def.DB == db {
			x.close(ErrReplaced)
			s.all[i] = newIndex(x.ks, s.defined[i])
		}
	}
}

// HasWork reports whether Work would do something. It needs only the read lock.
func (s *Indexes) HasWork() bool { return slices.ContainsFunc(s.all, (*Index).hasWork) }

// Work builds indexes, and removes what has expired or is no longer read. It takes small steps until
// proceed returns false or nothing is left.
func (s *Indexes) Work(proceed func() bool) {
	busy := slices.Clone(s.all)
	for more := true; more && len(busy) > 0; {
		busy = slices.DeleteFunc(busy, func(x *Index) bool { return !x.hasWork() })
		for i := 0; more && i < len(busy); i++ {
			s.bytes -= busy[i].MemUsage()
			s.timed(busy[i], busy[i].work)
			s.bytes += busy[i].MemUsage()
			more = proceed()
		}
	}
}
