package search

import (
	"github.com/quorate/quorate/fsm/search/query"
	"github.com/quorate/quorate/fsm/search/schema"
)

// This file reports what a search index contains in one shard: statistics for FT.INFO and INFO,
// tags for FT.TAGVALS, and the keys to delete when an index is dropped with its documents. A Reader
// is a fixed view of the index. It hides expired keys, and keys in slots that the shard does not
// serve.

// Info describes an index in one shard, or the sum of several.
type Info struct {
	Docs, Words    int64 // Words are weighted.
	Terms          int64 // Counted once for each text field and shard.
	Bytes          int64
	VectorBytes    int64 // Part of Bytes.
	PendingVectors int64 // Not yet in their graph.
	IndexingNanos  int64 // Without the linking of vectors.

	Building      bool
	Scanned, Keys int64 // The progress of building.

	Failures  int64  // The documents that do not fit the schema.
	FailedKey []byte // One of them.
	Failure   string // The reason for that one.
}

// Add adds the Info of another shard.
func (i *Info) Add(o Info) {
	i.Docs, i.Words, i.Terms, i.Failures = i.Docs+o.Docs, i.Words+o.Words, i.Terms+o.Terms, i.Failures+o.Failures
	i.Bytes, i.VectorBytes, i.PendingVectors = i.Bytes+o.Bytes, i.VectorBytes+o.VectorBytes, i.PendingVectors+o.PendingVectors
	i.Building, i.Scanned, i.Keys = i.Building || o.Building, i.Scanned+o.Scanned, i.Keys+o.Keys
	i.IndexingNanos += o.IndexingNanos
	if i.Failure == "" {
		i.FailedKey, i.Failure = o.FailedKey, o.Failure
	}
}

// Summary is like Reader.Info, but takes constant time. It names no failure, and includes the keys of
// migrating slots.
func (x *Index) Summary() Info {
	if x.err != nil {
		return Info{}
	}
	keys := int64(x.ks.DB(x.Def.DB).Len())
	info := Info{
		Docs: x.totals.docs, Words: x.totals.length, Bytes: x.MemUsage(), Failures: int64(x.failed.GetCardinality()),
		Building: !x.Built(), Scanned: keys, Keys: keys, IndexingNanos: x.nanos,
	}
	if info.Building {
		info.Scanned, info.Keys = min(int64(*x.scanned-x.scanStart), keys), keys+1
	}
	for _, f := range x.fields {
		switch f := f.(type) {
		case *dictionary:
			if f.field.Type == schema.Text {
				info.Terms += int64(len(f.byText))
			}
		case *vectorIndex:
			info.VectorBytes += int64(f.Len()) * int64(f.cellBytes())
			info.PendingVectors += int64(f.Pending())
		}
	}
	return info
}

// Info describes the index. It must be the first call of the Reader.
func (r *Reader) Info() Info {
	info := r.x.Summary()
	failed := r.served(r.x.failed.Clone())
	info.Docs, info.Words, info.Failures = r.totals.docs, r.totals.length, int64(failed.GetCardinality())
	if r.expired {
		info.Docs = int64(r.served(r.visible).GetCardinality())
	}
	var latest *document
	for d := range r.documents(failed) {
		if latest == nil || d.born > latest.born {
			latest = d
		}
	}
	if latest == nil {
		return info
	}
	if c, ok := r.content(latest); ok {
		again := extractor{schema: r.x.Schema}
		if again.read(latest.key, &c); again.err != nil {
			info.FailedKey, info.Failure = []byte(latest.key), again.err.Error()
		}
	}
	return info
}

// TagValues returns the distinct tags of a TAG field, in ascending order.
func (r *Reader) TagValues(f *schema.Field) (tags []string) {
	const stringBytes = 16
	visible := r.unexpired(f, r.served(r.visible))
	r.x.fields[f.Number].(*dictionary).expand(&r.m, query.Pattern{Match: query.Prefix}, func(t *term) {
		docs := union{size: r.size}
		if r.m.Work(docs.addSet(&t.docs)) && !docs.within(visible).IsEmpty() && r.m.Keep(stringBytes+len(t.text)) {
			tags = append(tags, t.text)
		}
	})
	return tags
}

// Keys returns the keys of up to limit documents.
func (r *Reader) Keys(limit int) (keys []string) {
	for d := range r.documents(r.visible) {
		if len(keys) == limit {
			break
		}
		if r.shows(d) {
			keys = append(keys, d.key)
		}
	}
	return keys
}
