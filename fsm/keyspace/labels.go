package keyspace

import (
	"iter"
	"maps"
	"slices"
	"strings"
)

// This file lets queries such as TS.MRANGE find time series by label without scanning all keys.
//
// Each database indexes its objects by their labels. The index is derived from the values where their
// memory is counted, so it follows loading, rollback, migration, FLUSHDB and SWAPDB. An Observer could
// maintain it instead, but would have to watch all keys in order to notice the first label.

// A Label is a name and a value by which an object can be found.
type Label struct{ Name, Value string }

// Labeled is an Object with labels.
type Labeled interface {
	// Labels returns a list without duplicates. The list must never be changed in place.
	Labels() []Label
}

type labelIndex struct {
	byKey   map[string][]Label
	byLabel map[Label]map[string]struct{}
}

// WithLabel returns the keys that have a label, and their number. They may have expired, and their
// order differs between replicas.
func (db *DB) WithLabel(l Label) (iter.Seq[string], int) {
	var keys map[string]struct{}
	if db.labels != nil {
		keys = db.labels.byLabel[l]
	}
	return maps.Keys(keys), len(keys)
}

// noteLabels updates the index after the value of e has changed.
func (db *DB) noteLabels(e *Entry) {
	if db.labels != nil || e.kind == KindObject {
		db.reindex(e)
	}
}

func (db *DB) reindex(e *Entry) {
	var labels []Label
	if e.kind == KindObject {
		if o, ok := e.Object().(Labeled); ok {
			labels = o.Labels()
		}
	}
	if db.labels != nil {
		if slices.Equal(db.labels.byKey[e.Key()], labels) {
			return
		}
		db.unindex(e.Key())
	}
	if len(labels) > 0 {
		db.index(strings.Clone(e.Key()), labels)
	}
}

func (db *DB) index(key string, labels []Label) {
	if db.labels == nil {
		db.labels = &labelIndex{map[string][]Label{}, map[Label]map[string]struct{}{}}
	}
	x := db.labels
	x.byKey[key] = labels
	for _, l := range labels {
		if x.byLabel[l] == nil {
			x.byLabel[l] = map[string]struct{}{}
		}
		x.byLabel[l][key] = struct{}{}
	}
}

// unindex removes a key from the index, which must exist.
func (db *DB) unindex(key string) {
	x := db.labels
	for _, l := range x.byKey[key] {
		if delete(x.byLabel[l], key); len(x.byLabel[l]) == 0 {
			delete(x.byLabel, l)
		}
	}
	if delete(x.byKey, key); len(x.byKey) == 0 {
		db.labels = nil
	}
}
