package search

import (
	"cmp"
	"fmt"
	"math"
	"slices"
)

// A replica cannot refuse a logged write, but it can do without an index. So if the process is
// about to run out of memory, the replica frees an index, and rebuilds it once memory is free.
//
// Predicting the size at FT.CREATE would take a pass over the keys, and would not protect a replica
// that replays its log, receives slots or has a lower limit than the primary.

// checkInterval is the growth in bytes after which Indexes.Exhausted is asked again.
const checkInterval = 256 << 10

// A shortage records why an index or its new fields were freed.
type shortage struct {
	what            string
	bytes, keyBytes int64 // The sizes of the index and of the shard's keys at that time.
}

// Error implements error.
func (e *shortage) Error() string {
	return fmt.Sprintf("OOM %s does not fit into the server's memory, and was freed at %d MiB. "+
		"Raise the memory limit or delete data to have it rebuilt, or drop the index without DD", e.what, e.bytes>>20)
}

// checkMemory frees indexes if the shard has grown and memory is exhausted.
func (s *Indexes) checkMemory() {
	size := s.bytes + s.ks.Used()
	if s.checked = min(s.checked, size); size < s.checked+checkInterval || s.Exhausted == nil {
		return
	}
	s.checked = size
	s.Relieve()
}

// Relieve frees indexes if memory is exhausted. Call it when memory may have become short although the
// shard has not grown.
func (s *Indexes) Relieve() {
	if s.bytes < checkInterval || !s.mustAbandon() {
		return
	}
	for goal := max(s.bytes-2*checkInterval, 0); s.bytes > goal; {
		x := s.expendable()
		s.bytes -= x.MemUsage()
		s.free(x)
	}
}

// stall stops building the fields that FT.ALTER is adding, so that the older ones keep answering. Further
// passes over the keys remove them from the documents. It reports whether there were any.
func (s *Indexes) stall() (found bool) {
	for _, x := range s.all {
		if x.err != nil || x.complete == 0 || x.Built() || x.stalled != nil {
			continue
		}
		x.stalled = &shortage{fmt.Sprintf("field %.80q of index %.80q", x.Schema.Fields[x.complete].Name, x.Def.Name), x.MemUsage(), s.ks.Used()}
		x.omitFields(len(x.fields) - x.complete)
		x.passes, s.checked, found = 2, math.MaxInt64, true // Only further growth frees the whole index.
		if s.Freed != nil {
			s.Freed(x.stalled)
		}
	}
	return found
}

// omitFields stops indexing the last n fields.
func (x *Index) omitFields(n int) {
	x.extractor.omitted = n
	for i, f := range x.fields {
		if d, ok := f.(*dictionary); ok {
			d.stalled = i >= len(x.fields)-n
		}
	}
}

// Stalled returns why the fields that the index lacks are not being built, or nil.
func (x *Index) Stalled() error {
	if x.stalled == nil {
		return nil
	}
	return x.stalled
}

func (s *Indexes) free(x *Index) {
	why := &shortage{fmt.Sprintf("index %.80q", x.Def.Name), x.MemUsage(), s.ks.Used()}
	if x.close(why); s.Freed != nil {
		s.Freed(why)
	}
}

// outOfMemory is the panic that abandons a document halfway. Indexes.contain then frees the index.
type outOfMemory struct{}

// mustAbandon reports whether a whole index must be freed. It first tries stall instead.
func (s *Indexes) mustAbandon() bool { return s.Exhausted != nil && s.Exhausted() && !s.stall() }

// countTerm accounts for a new or deleted term. The terms of one document can take 40 times its size.
func (c *contents) countTerm(bytes int64) {
	if c.bytes += bytes; c.owner == nil || c.bytes < c.checked+4*checkInterval {
		return
	}
	if c.checked = c.bytes; c.owner.mustAbandon() {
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
		return ok || x.stalled != nil
	})
}

// Rebuild restarts the freed indexes that can get clearly further than before with room bytes. It
// reports whether there were any.
func (s *Indexes) Rebuild(room int64) (started bool) {
	const margin = 1.5
	for i, x := range s.all {
		why, ok := x.err.(*shortage)
		if x.err == nil && x.stalled != nil {
			why = x.stalled
		} else if !ok {
			continue
		}
		remaining := min(1, float64(s.ks.Used()+1)/float64(why.keyBytes+1))
		need := int64(margin*remaining*float64(why.bytes)) - x.MemUsage()
		if need >= room {
			continue
		}
		if room, started = room-need, true; ok {
			s.all[i] = newIndex(s.ks, s.defined[i])
		} else {
			s.all[i] = x.contents.define(s.defined[i])
		}
	}
	if started {
		s.arrange()
	}
	return started
}
