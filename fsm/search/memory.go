package search

import (
	"cmp"
	"fmt"
	"slices"
)

// A replica cannot refuse a logged write, but it can do without an index. So if the process is
// about to run out of memory, the replica frees an index, and rebuilds it once memory is free.
//
// Predicting the size at FT.CREATE would take a pass over the keys, and would not protect a replica
// that replays its log, receives slots or has a lower limit than the primary.

// checkInterval is the growth in bytes after which Indexes.Exhausted is asked again.
const checkInterval = 256 << 10

// A shortage records why an index was freed.
type shortage struct {
	name            string
	bytes, keyBytes int64 // The sizes of the index and of the shard's keys at that time.
}

// Error implements error.
func (e *shortage) Error() string {
	return fmt.Sprintf("OOM index %.80q does not fit into the server's memory, and was freed at %d MiB. "+
		"Raise the memory limit or delete data to have it rebuilt, or drop it without DD", e.name, e.bytes>>20)
}

// checkMemory frees indexes if the shard has grown and memory is exhausted.
func (s *Indexes) checkMemory() {
	size := s.bytes + s.ks.Used()
	if s.checked = min(s.checked, size); size < s.checked+checkInterval || s.Exhausted == nil {
		return
	}
	if s.checked = size; s.bytes < checkInterval || !s.Exhausted() {
		return
	}
	for goal := max(s.bytes-2*checkInterval, 0); s.bytes > goal; {
		x := s.expendable()
		s.bytes -= x.MemUsage()
		s.free(x)
	}
}

func (s *Indexes) free(x *Index) {
	why := &shortage{x.Def.Name, x.MemUsage(), s.ks.Used()}
	if x.close(why); s.Freed != nil {
		s.Freed(why)
	}
}

// outOfMemory is the panic that abandons a document halfway. Indexes.contain then frees the index.
type outOfMemory struct{}

// countTerm accounts for a new or deleted term. The terms of one document can take 40 times its size.
func (c *contents) countTerm(bytes int64) {
	if c.bytes += bytes; c.exhausted == nil || c.bytes < c.checked+4*checkInterval {
		return
	}
	if c.checked = c.bytes; c.exhausted() {
		panic(outOfMemory{})
	}
}

// expendable returns the largest index that answers no query yet, or else the largest of all.
func (s *Indexes) expendable() (found *Index) {
	for _, x := range s.all {
		if x.err != nil {
			continue
		}
		if found == nil || cmp.Or(min(found.complete, 1)-min(x.complete, 1), cmp.Compare(x.bytes, found.bytes)) > 0 {
			found = x
		}
	}
	return found
}

// LacksMemory reports whether an index was freed for lack of memory.
func (s *Indexes) LacksMemory() bool {
	return slices.ContainsFunc(s.all, func(x *Index) bool {
		_, ok := x.err.(*shortage)
		return ok
	})
}

// Rebuild restarts the freed indexes that can get clearly further than before with room bytes. It
// reports whether there were any.
func (s *Indexes) Rebuild(room int64) (started bool) {
	const margin = 1.5
	for i, x := range s.all {
		why, ok := x.err.(*shortage)
		if !ok {
			continue
		}
		remaining := min(1, float64(s.ks.Used()+1)/float64(why.keyBytes+1))
		if need := int64(margin * remaining * float64(why.bytes)); need < room {
			s.all[i], room, started = newIndex(s.ks, s.defined[i]), room-need, true
		}
	}
	if started {
		s.arrange()
	}
	return started
}
