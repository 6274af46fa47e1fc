package search

import (
	"errors"
	"fmt"
	"iter"
	"strings"
	"sync/atomic"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/quorate/quorate/fsm/catalog"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/search/schema"
	"github.com/quorate/quorate/internal/panics"
	"github.com/quorate/quorate/internal/vector"
	"github.com/quorate/quorate/slots/hashslot"
)

// This file manages the lifetime of one index of FT.CREATE. Only its definition is replicated, and
// each replica derives the contents from its keys. A key is marked dirty before it changes, and is
// reindexed after the log entry. A running query (Reader) pauses to let writes run, but must see
// the index as it was at its start. Replaced versions of documents are therefore kept, or retired,
// until no Reader needs them.

// ErrReplaced ends a Reader whose index was dropped or flushed. The query can be repeated.
var ErrReplaced = errors.New("the index was replaced during the query")

// An Index is one replica's content of a search index. Its exported fields never change.
type Index struct {
	Def         catalog.Index // Its aliases may be outdated.
	Fingerprint uint64        // It changes with the synonyms, so reading it needs the lock.

	querySchema atomic.Pointer[schema.Schema]
	Schema      *schema.Schema

	*contents
}

// contents is what the versions of a definition share; see alter.go.
type contents struct {
	ks  *keyspace.Keyspace
	now int64 // What has expired by this time is not indexed.
	err error // Set once the index is closed.

	docs    table[*document]
	byKey   map[string]*document
	live    *roaring.Bitmap // The current versions that fit the schema.
	failed  *roaring.Bitmap // Those that do not.
	fields  []fieldIndex
	missing []*roaring.Bitmap // By field; nil without INDEXMISSING.
	expiry  schedule
	totals  totals
	bySlot  map[uint16]totals
	bytes   int64
	nanos   int64 // Spent on indexing.

	owner   interface{ mustAbandon() bool } // Nil if memory is not checked.
	checked int64                           // The value of bytes when memory was last checked.

	version uint64 // Counts the versions of documents.
	readers readers
	retired []*document // In the order in which they were replaced.
	owed    int64       // The cost of the documents that writes must still clean up.

	dirty     map[string]struct{}
	extractor extractor
	cells     []uint32 // Reused.

	complete  int       // The number of leading fields that are built.
	extended  uint64    // The version at which the last field was added.
	scanned   *int      // The count of keys of the scan that builds the other fields.
	scanStart int       // Its value at the start.
	stalled   *shortage // Set if the other fields did not fit; see stall.
	passes    int       // How many passes of that scan must still end.
}

// totals sums up live documents.
type totals struct{ docs, length int64 }

func (t totals) plus(o totals) totals { return totals{t.docs + o.docs, t.length + o.length} }

func newIndex(ks *keyspace.Keyspace, def catalog.Index) *Index {
	empty := &contents{
		ks: ks, live: roaring.New(), failed: roaring.New(), expiry: schedule{newNumberIndex(), newNumberIndex(), newNumberIndex()},
		byKey: map[string]*document{}, bySlot: map[uint16]totals{}, dirty: map[string]struct{}{},
	}
	return empty.define(def)
}

// define returns an index with these contents, to which it adds the fields that they lack.
func (c *contents) define(def catalog.Index) *Index {
	x := &Index{Def: def, contents: c}
	x.Schema, x.err = schema.Parse(def.Args)
	if x.adopt(def); x.err != nil {
		return x
	}
	x.extractor, x.extended, x.passes, x.stalled = extractor{schema: x.Schema}, x.version, 0, nil
	x.omitFields(0)
	for _, f := range x.Schema.Fields[len(x.fields):] {
		switch f.Type {
		case schema.Text, schema.Tag:
			x.fields = append(x.fields, newDictionary(x.Schema, f, c.countTerm))
		case schema.Numeric, schema.Geo:
			x.fields = append(x.fields, newNumberIndex())
		case schema.Vector:
			x.fields = append(x.fields, &vectorIndex{Index: vector.New(f.Vector), params: f.Vector})
		}
		if x.missing = append(x.missing, nil); f.IndexMissing {
			x.missing[f.Number] = roaring.New()
		}
	}
	return x
}

// close frees the contents. Paused Readers still need the structures to reach their end, so with
// any of those, the background work frees them later.
func (x *Index) close(why error) {
	for _, v := range x.Vectors() {
		v.Close()
	}
	if x.err = why; x.canFree() {
		*x.contents = contents{ks: x.ks, err: why}
	}
}

func (x *Index) canFree() bool {
	return x.err != nil && x.fields != nil && x.readers.oldest() == noReader
}

// contain closes the index after a panic. All replicas would otherwise stop at the same document,
// although their data is intact.
func (s *Indexes) contain(x *Index) {
	if v := recover(); v == (outOfMemory{}) {
		s.free(x)
	} else if v != nil {
		panics.Report(v, "in", "a search index")
		x.close(fmt.Errorf("Index %.80q has stopped after an internal error, so drop it and create it again: %v", x.Def.Name, v))
	}
}

// Err returns why the index cannot be read, or nil.
func (x *Index) Err() error { return x.err }

// Built reports whether the index has all fields of all keys.
func (x *Index) Built() bool { return x.complete > 0 && x.complete == len(x.fields) }

// MemUsage estimates the memory of the index in bytes. It excludes versions that only Readers need,
// because evicting keys would not free those.
func (x *Index) MemUsage() int64 {
	const indexBytes, fieldBytes, slotBytes = 2048, 512, 40
	if x.err != nil {
		return 0
	}
	return x.bytes + int64(indexBytes+fieldBytes*len(x.fields)+slotBytes*len(x.bySlot))
}

// Vectors yields the vector fields. The owner of the index must call Work on their vectors.
func (x *Index) Vectors() iter.Seq2[*schema.Field, *vector.Index] {
	return func(yield func(*schema.Field, *vector.Index) bool) {
		for i, f := range x.fields {
			if v, ok := f.(*vectorIndex); ok && !yield(x.extractor.schema.Fields[i], v.Index) {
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
	if d := x.byKey[key]; d != nil && x.readers.canSee(d) {
		value := e.Clone()
		d.value = &value
	}
}

// nextToClean returns the document that cleanUp would handle, or nil.
func (x *Index) nextToClean() *document {
	if x.err != nil {
		return nil
	}
	d := x.due()
	if d == nil && len(x.retired) > 0 && x.retired[0].died <= x.readers.oldest() {
		return x.retired[0]
	}
	return d
}

func (x *Index) needsCleanUp() bool { return x.nextToClean() != nil || x.canFree() }

// cleanUp handles one expired or retired document, or frees a closed index.
func (x *Index) cleanUp() {
	if x.err != nil {
		x.close(x.err)
	} else if d := x.due(); d != nil {
		e := x.entry(d.key)
		x.preserve(d.key, e)
		x.reindex(d.key, e)
	} else {
		x.purge(x.retired[0])
		x.retired[0], x.retired = nil, x.retired[1:]
	}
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
