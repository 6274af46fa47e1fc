package search

import (
	"cmp"
	"math"
	"slices"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/quorate/quorate/fsm/search/schema"
)

// This file keeps expired keys and hash fields out of search results. A document is an indexed key,
// its cells are its indexed values, and a Reader is one query's view of the index.
//
// What has expired stays in the index until the background work reaches it, and Readers hide it
// meanwhile. They can hide documents and fields, but cannot add anything. So a document must be
// reindexed before the next Reader opens if it may become valid, or change its FILTER result.

// A fate is what happens to a document at its expiry time.
type fate uint8

const (
	changes fate = iota // Queries wait until it has been reindexed. It is also the fate without an expiry.
	fades               // It loses fields of its hash.
	ends                // All of it expires.
)

// A schedule orders the current versions of each fate by document.expires.
type schedule [ends + 1]*numberIndex

// of returns the tree that lists d.
func (s *schedule) of(d *document) tree[numberEntry] { return s[d.fate].tree }

// fateOf returns the fate of the document that the extractor has just read from c.
func (x *Index) fateOf(d *document, c content) fate {
	volatile := func(l schema.Location) bool { return c.hash.ExpireAt([]byte(l.Identifier)) != 0 }
	switch s := x.Schema; {
	case d.expires == d.keyExpires || c.endsAt(d.expires):
		return ends
	case x.extractor.err != nil, slices.ContainsFunc(s.FilterInputs, volatile), volatile(s.LanguageField), volatile(s.ScoreField):
		return changes
	}
	return fades
}

// NextExpiry returns the earliest time at which a Reader that opens now would return an expired key
// or hash field.
func (x *Index) NextExpiry() int64 {
	next := int64(math.MaxInt64)
	if x.err != nil {
		return next
	}
	note := func(first numberEntry) bool {
		next = min(next, (*x.docs.at(first.doc)).expires)
		return false
	}
	itemsOf(x.expiry[fades].tree).Scan(note)
	next = max(next, x.now+1) // The next field of an overdue document may expire at any time.
	itemsOf(x.expiry[changes].tree).Scan(note)
	itemsOf(x.expiry[ends].tree).Ascend(numberEntry{value: float64(x.now + 1)}, note)
	return next
}

// due returns a document that has expired, or nil. Those for which queries wait come first.
func (x *Index) due() *document {
	return cmp.Or(x.overdue(changes), x.overdue(fades), x.overdue(ends))
}

func (x *Index) overdue(f fate) *document {
	if first, ok := itemsOf(x.expiry[f].tree).Min(); ok && first.value <= float64(x.now) {
		return *x.docs.at(first.doc)
	}
	return nil
}

// endsAt reports whether nothing of a hash is left at the given time. It may miss that for a large
// hash, so that a write does not have to read all fields.
func (c content) endsAt(at int64) bool {
	const largest = 256
	if c.hash == nil || c.hash.Volatile() < c.hash.Len() || c.hash.Len() > largest {
		return false
	}
	c.now = at
	_, alive := c.nextExpiry()
	return !alive
}

// document returns a version as the Reader sees it, without the cells of expired fields.
func (r *Reader) document(number uint32) *document {
	d := *r.x.docs.at(number)
	c, faded := r.fadedContent(d)
	if !faded {
		return d
	}
	seen, alive := *d, !c.expired(d.keyExpires)
	if alive && c.hash.Volatile() == c.hash.Len() {
		_, alive = c.nextExpiry()
	}
	if !alive {
		seen.fate = ends
	}
	fields := r.x.Schema.Fields
	seen.cells = make([]uint32, len(fields)+1)
	for i, f := range fields {
		if seen.cells[i] = uint32(len(seen.cells)); !c.hasLost(f) {
			seen.cells = append(seen.cells, d.field(i)...)
		}
	}
	seen.cells[len(fields)] = uint32(len(seen.cells))
	return &seen
}

// fadedContent returns the hash of a document, if some of its fields have expired.
func (r *Reader) fadedContent(d *document) (content, bool) {
	if !r.faded || d.fate != fades || d.expires > r.now || !r.m.Work(len(r.x.Schema.Fields)+len(d.cells)/64) {
		return content{}, false
	}
	return r.content(d)
}

func (c *content) hasLost(f *schema.Field) bool {
	return c.expired(c.hash.ExpireAt([]byte(f.Identifier)))
}

// unexpired drops the documents in which a field has expired.
func (r *Reader) unexpired(f *schema.Field, set *roaring.Bitmap) *roaring.Bitmap {
	if !r.faded {
		return set
	}
	kept := union{size: r.size}
	set.Iterate(func(number uint32) bool {
		if c, faded := r.fadedContent(*r.x.docs.at(number)); !faded || !c.hasLost(f) {
			kept.add(number)
		}
		return r.m.Work(1)
	})
	return kept.within(set)
}
