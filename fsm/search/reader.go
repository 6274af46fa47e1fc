package search

import (
	"cmp"
	"errors"
	"iter"
	"math"
	"slices"
	"sync" // Readers register under the shared lock. That affects only how long old versions are kept.

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/quorate/quorate/fsm/jsonpath"
	"github.com/quorate/quorate/fsm/search/meter"
	"github.com/quorate/quorate/internal/panics"
)

// This file gives a search query a consistent view of an index, although the query releases the
// shard's lock at intervals to let writes run. A Reader registers the index's version, and copies
// the set of current document numbers. Writes then keep the old version of each document that an
// open Reader can see.

// readers tracks the open Readers of an index. A caller with the exclusive lock needs no other.
type readers struct {
	mu       sync.Mutex
	versions []uint64 // Ascending.
}

func (s *readers) add(version uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.versions = append(s.versions, version)
}

func (s *readers) remove(version uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	i := slices.Index(s.versions, version)
	s.versions = slices.Delete(s.versions, i, i+1)
}

// noReader is the result of oldest if no Reader is open.
const noReader = math.MaxUint64

func (s *readers) oldest() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.versions) == 0 {
		return noReader
	}
	return s.versions[0]
}

// canSee reports whether the current version of a document existed when any Reader was opened.
func (s *readers) canSee(d *document) bool {
	return len(s.versions) > 0 && d.born <= s.versions[len(s.versions)-1]
}

// A Reader runs one request on a fixed state of an index. Its results are valid only if Use returns
// nil.
type Reader struct {
	x       *Index
	m       meter.Meter
	serves  func(slot uint16) bool
	expired bool // Some documents in visible have expired.
	faded   bool // Some have expired fields.
	version uint64
	now     int64
	visible *roaring.Bitmap
	size    uint32 // Above all numbers in visible.
	totals  totals
}

// Open returns a Reader, on which Use must be called once. If serves is not nil, it sees only those
// slots. pause is called at short intervals. It may release the lock, and must hold it when it returns.
func (x *Index) Open(serves func(slot uint16) bool, pause func() error) *Reader {
	r := &Reader{x: x, version: x.version, now: x.now, visible: x.live.Clone(), size: x.docs.size, totals: x.totals}
	r.expired = x.due() != nil
	r.faded = r.expired && x.overdue(fades) != nil
	r.m.Pause = func() error {
		err := pause()
		return cmp.Or(err, x.err)
	}
	if serves != nil {
		r.serves, r.totals = serves, totals{}
		for slot, t := range x.bySlot {
			if serves(slot) {
				r.totals = r.totals.plus(t)
			}
		}
	}
	x.readers.add(r.version)
	return r
}

// LimitMemory sets meter.Meter.Reserve.
func (r *Reader) LimitMemory(reserve func(bytes int64) error) { r.m.Reserve = reserve }

// Use calls read, closes the Reader, and returns its first error. A panic becomes an error, because a
// Reader changes nothing.
func (r *Reader) Use(read func(*Reader)) (err error) {
	defer func() {
		r.x.readers.remove(r.version)
		if v := recover(); v != nil {
			panics.Report(v, "in", "a search query")
			err = errors.New("ERR the query has failed with an internal error: see the server's log")
		}
	}()
	read(r)
	return r.m.Err()
}

// documents yields the documents of a set that belongs to the Reader, until the query fails.
func (r *Reader) documents(set *roaring.Bitmap) iter.Seq[*document] {
	return func(yield func(*document) bool) {
		set.Iterate(func(number uint32) bool { return r.m.Work(1) && yield(r.document(number)) })
	}
}

func (r *Reader) filter(set *roaring.Bitmap, keep func(*document) bool) *roaring.Bitmap {
	kept := union{size: r.size}
	for d := range r.documents(set) {
		if keep(d) {
			kept.add(d.number)
		}
	}
	return kept.within(set)
}

// served drops the documents that have expired or are in other shards' slots. Doing that for
// results instead of for visible keeps selective queries fast.
func (r *Reader) served(set *roaring.Bitmap) *roaring.Bitmap {
	if r.serves == nil && !r.expired {
		return set
	}
	return r.filter(set, r.shows)
}

func (r *Reader) shows(d *document) bool {
	return (r.serves == nil || r.serves(d.slot)) && !(r.expired && d.expiredAt(r.now))
}

// content returns the value that a document had when the Reader was opened. It returns false if
// the key is missing, or after an error.
func (r *Reader) content(d *document) (content, bool) {
	if r.m.Err() != nil {
		return content{}, false
	}
	v := (*r.x.docs.at(d.number)).value // d may be a copy from before a write.
	if v == nil {
		e := r.x.ks.DB(r.x.Def.DB).Find(d.slot, []byte(d.key))
		if e == nil {
			return content{}, false
		}
		v = &e.Value
	}
	c, ok := contentOf(r.x.Schema, v, r.now)
	if c.hash == nil {
		c.budget = &jsonpath.Budget{Progress: func(steps int64) error {
			r.m.Work(int(steps))
			return r.m.Err()
		}}
	}
	return c, ok
}
