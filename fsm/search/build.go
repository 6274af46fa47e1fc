package search

import (
	"slices"
	"strings"

	"github.com/quorate/quorate/fsm/keyspace"
)

// This file adds the existing keys to a search index that is new or has new fields. It works in
// small background steps, so that clients can continue to write.
//
// All unfinished indexes of a database share one scan of its keys. An index that is defined during
// a pass joins it, and stays for the next one. Restarting the pass instead would never finish while
// clients keep creating indexes.

// A database has the indexes of one numbered database.
type database struct {
	number   int
	all      router
	building []*Index
	cursor   uint64
	scanned  int // Keys, in all passes.
}

// enroll makes the scan visit every key for x, unless it does so already.
func (db *database) enroll(x *Index) {
	if db.building = append(db.building, x); x.passes > 0 {
		return
	}
	x.scanned, x.scanStart = &db.scanned, db.scanned
	if x.passes = 1; db.cursor != 0 {
		x.passes++
	}
}

// scan takes one small step of building.
func (s *Indexes) scan(db *database) {
	const keysPerStep = 4
	db.cursor = s.ks.DB(db.number).Scan(db.cursor, keysPerStep, func(e *keyspace.Entry) {
		db.scanned++
		db.all.each(e.Key(), func(x *Index) {
			if x.passes > 0 {
				s.change(x, func() { x.backfill(e) })
			}
		})
	})
	if db.cursor != 0 {
		return
	}
	db.building = slices.DeleteFunc(db.building, func(x *Index) bool {
		if x.passes--; x.passes == 0 && x.stalled == nil {
			x.complete = len(x.fields)
		}
		return x.passes <= 0
	})
}

// backfill indexes a key, unless that has happened since the last field was added.
func (x *Index) backfill(e *keyspace.Entry) {
	if d := x.byKey[e.Key()]; d == nil {
		x.reindex(strings.Clone(e.Key()), e)
	} else if x.stalled == nil && d.born <= x.extended && x.hasNewFields(e) || x.stalled != nil && x.postsNewFields(d) {
		x.preserve(d.key, e)
		x.reindex(d.key, e)
	}
}

// A router finds the indexes that cover a key, with one lookup for each length of a prefix.
type router struct {
	byPrefix map[string][]*Index
	lengths  []int // Ascending.
}

func (r *router) add(x *Index) {
	if r.byPrefix == nil {
		r.byPrefix = map[string][]*Index{}
	}
	var last string
	for i, prefix := range slices.Sorted(slices.Values(x.Schema.Prefixes)) {
		if i > 0 && strings.HasPrefix(prefix, last) {
			continue
		}
		last, r.byPrefix[prefix] = prefix, append(r.byPrefix[prefix], x)
		if at, found := slices.BinarySearch(r.lengths, len(prefix)); !found {
			r.lengths = slices.Insert(r.lengths, at, len(prefix))
		}
	}
}

// each visits every open index that covers key, once.
func (r *router) each(key string, visit func(*Index)) {
	for _, n := range r.lengths {
		if n > len(key) {
			return
		}
		for _, x := range r.byPrefix[key[:n]] {
			if x.err == nil {
				visit(x)
			}
		}
	}
}
