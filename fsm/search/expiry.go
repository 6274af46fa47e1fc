package search

import (
	"math"

	"github.com/tidwall/btree"
)

// An expired document stays in the index until the background work reaches it, and Readers drop it
// from their results. If only some fields of a hash expire, the document may start to match other
// queries, so it must be reindexed before the next Reader opens.

// A schedule orders the current versions by document.expires.
type schedule struct {
	ending   *numberIndex // The whole document expires.
	changing *numberIndex // Some of its fields do.
}

// of returns the tree that lists d.
func (s *schedule) of(d *document) *btree.BTreeG[numberEntry] {
	if d.ends {
		return s.ending.tree
	}
	return s.changing.tree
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
	x.expiry.changing.tree.Scan(note)
	x.expiry.ending.tree.Ascend(numberEntry{value: float64(x.now + 1)}, note)
	return next
}

// due returns a document that has expired, or nil. Those for which queries wait come first.
func (x *Index) due() *document {
	for _, times := range [...]*numberIndex{x.expiry.changing, x.expiry.ending} {
		if first, ok := times.tree.Min(); ok && first.value <= float64(x.now) {
			return *x.docs.at(first.doc)
		}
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
