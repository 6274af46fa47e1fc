package search

import (
	"errors"
	"fmt"
	"iter"
	"math"
	"strings"
	"sync/atomic"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/quorate/quorate/fsm/catalog"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/search/schema"
	"github.com/quorate/quorate/internal/panics"
	"github.com/quorate/quorate/internal/planted"
	"github.com/quorate/quorate/internal/vector"
	"github.com/quorate/quorate/slots/hashslot"
)

// ErrReplaced ends a Reader whose index was dropped, altered or flushed. The query can be repeated.
var ErrReplaced = errors.New("the index was replaced during the query")

// An Index is one replica's content of a search index. Its exported fields never change.
type Index struct {
	Def         catalog.Index // Its aliases may be outdated.
	Fingerprint uint64        // It changes with the synonyms, so reading it needs the lock.

	querySchema atomic.Pointer[schema.Schema]
	Schema      *schema.Schema

	ks  *keyspace.Keyspace
	now int64 // What has expired by this time is not indexed.
	err error // Set once the index is closed.

	docs    table[*document]
	byKey   map[string]*document
	live    *roaring.Bitmap // The current versions that fit the schema.
	failed  *roaring.Bitmap // Those that do not.
	fields  []fieldIndex
	missing []*roaring.Bitmap // By field; nil without INDEXMISSING.
	expiry  *numberIndex      // When current versions must be reindexed.
	totals  totals
	bySlot  map[uint16]totals
	bytes   int64
	nanos   int64 // Spent on indexing.

	version uint64 // Counts the versions of documents.
	readers readers
	retired []*document // In the order in which they were replaced.

	dirty     map[string]struct{}
	extractor extractor
	cells     []uint32 // Reused.

	built   bool
	cursor  uint64 // Of the initial scan.
	scanned int
}

// totals sums up live documents.
type totals struct{ docs, length int64 }

func (t totals) plus(o totals) totals { return totals{t.docs + o.docs, t.length + o.length} }

func newIndex(ks *keyspace.Keyspace, def catalog.Index) *Index {
	x := &Index{
		Def: def, ks: ks, live: roaring.New(), failed: roaring.New(),
		byKey: map[string]*document{}, bySlot: map[uint16]totals{}, dirty: map[string]struct{}{},
	}
	x.expiry = newNumberIndex()
	x.Schema, x.err = schema.Parse(def.Args)
	if x.adopt(def); x.err != nil {
		return x
	}
	x.extractor.schema, x.missing = x.Schema, make([]*roaring.Bitmap, len(x.Schema.Fields))
	for i, f := range x.Schema.Fields {
		switch f.Type {
		case schema.Text, schema.Tag:
			x.fields = append(x.fields, newDictionary(x.Schema, f, &x.bytes))
		case schema.Numeric, schema.Geo:
			x.fields = append(x.fields, newNumberIndex())
		case schema.Vector:
			x.fields = append(x.fields, &vectorIndex{Index: vector.New(f.Vector), params: f.Vector})
		}
		if f.IndexMissing {
			x.missing[i] = roaring.New()
		}
	}
	return x
}

func (x *Index) close(why error) {
	x.err = why
	for _, v := range x.Vectors() {
		v.Close()
	}
}

// contain closes the index after a panic. All replicas would otherwise stop at the same document,
// although their data is intact.
func (x *Index) contain() {
	if v := recover(); v != nil {
		panics.Report(v, "in", "a search index")
		x.close(fmt.Errorf("Index %.80q has stopped after an internal error, so drop it and create it again: %v", x.Def.Name, v))
	}
}

// Err returns why the index cannot be read, or nil.
func (x *Index) Err() error { return x.err }

// Built reports whether the index has all keys that existed before it.
func (x *Index) Built() bool { return x.built }

// MemUsage estimates the memory of the index in bytes. It excludes versions that only Readers need,
// because evicting keys would not free those.
func (x *Index) MemUsage() int64 {
	const indexBytes, fieldBytes, slotBytes = 2048, 512, 40
	return x.bytes + int64(indexBytes+fieldBytes*len(x.fields)+slotBytes*len(x.bySlot))
}

// NextExpiry returns the earliest time at which an indexed key or hash field expires. A Reader is
// correct only before that time.
func (x *Index) NextExpiry() int64 {
	if first, ok := x.expiry.tree.Min(); ok {
		return (*x.docs.at(first.doc)).expires
	}
	return math.MaxInt64
}

// Vectors yields the vector fields. The owner of the index must call Work on their vectors.
func (x *Index) Vectors() iter.Seq2[*schema.Field, *vector.Index] {
	return func(yield func(*schema.Field, *vector.Index) bool) {
		for i, f := range x.fields {
			if v, ok := f.(*vectorIndex); ok && !yield(x.Schema.Fields[i], v.Index) {
				return
			}
		}
	}
}

func (x *Index) entry(key string) *keyspace.Entry {
	return x.ks.DB(x.Def.DB).Find(hashslot.Of([]byte(key)), []byte(key))
}

// changing is called before a key changes. e is nil for a new key.
func (x *Index) changing(key string, e *keyspace.Entry) {
	if _, noted := x.dirty[key]; !noted {
		x.preserve(key, e)
		x.dirty[strings.Clone(key)] = struct{}{}
	}
}

// preserve copies a value for the Readers that can see it. The key must then be reindexed.
func (x *Index) preserve(key string, e *keyspace.Entry) {
	if len(x.readers.versions) == 0 {
		return
	}
	if d := x.byKey[key]; d != nil && x.readers.canSee(d) && !planted.On(planted.QuerySeesLaterValue) {
		value := e.Clone()
		d.value = &value
	}
}

// update reindexes the changed keys.
func (x *Index) update() {
	defer x.contain()
	const spareSteps, largestReused = 64, 256
	for key := range x.dirty {
		x.reindex(key, x.entry(key))
	}
	// Cleaning up at least as fast as documents change bounds the number of retired versions.
	for steps := len(x.dirty) + spareSteps; steps > 0 && x.cleanUp(); steps-- {
	}
	if len(x.dirty) > largestReused {
		x.dirty = map[string]struct{}{}
	}
	clear(x.dirty)
}

func (x *Index) canPurge() bool { return len(x.retired) > 0 && x.retired[0].died <= x.readers.oldest() }

func (x *Index) hasWork() bool {
	return x.err == nil && (!x.built || x.NextExpiry() <= x.now || x.canPurge())
}

// cleanUp handles one expired or retired document, and reports whether there was one.
func (x *Index) cleanUp() bool {
	switch {
	case x.NextExpiry() <= x.now:
		first, _ := x.expiry.tree.Min()
		key := (*x.docs.at(first.doc)).key
		e := x.entry(key)
		x.preserve(key, e)
		x.reindex(key, e)
	case x.canPurge():
		x.purge(x.retired[0])
		x.retired[0], x.retired = nil, x.retired[1:]
	default:
		return false
	}
	return true
}

// work takes one small step.
func (x *Index) work() {
	defer x.contain()
	const keysPerStep = 4
	if x.cleanUp() || x.built {
		return
	}
	x.cursor = x.ks.DB(x.Def.DB).Scan(x.cursor, keysPerStep, func(e *keyspace.Entry) {
		if x.scanned++; x.Schema.Covers(e.Key()) && x.byKey[e.Key()] == nil {
			x.reindex(strings.Clone(e.Key()), e)
		}
	})
	x.built = x.cursor == 0
}

// adopt takes the synonyms of a definition that is otherwise the same.
func (x *Index) adopt(def catalog.Index) {
	if fingerprint := def.Fingerprint(); fingerprint != x.Fingerprint || x.QuerySchema() == nil {
		x.Fingerprint = fingerprint
		x.querySchema.Store(x.Schema.WithSynonyms(def.Synonyms))
	}
}

// QuerySchema returns Schema with the current synonyms. It needs no lock.
func (x *Index) QuerySchema() *schema.Schema { return x.querySchema.Load() }
