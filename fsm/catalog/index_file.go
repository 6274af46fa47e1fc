package catalog

import (
	"errors"

	"github.com/quorate/quorate/fsm/rdb"
	"github.com/quorate/quorate/internal/wire"
)

// This file stores the definitions of search indexes (FT.CREATE) in RDB files, so that a server
// that loads such a file can rebuild the indexes from its keys. Every shard has a copy of the
// definitions, but the shard that serves hash slot 0 has the authoritative one.

// auxIndex is the auxiliary RDB field for one index. Redis and earlier releases ignore it. Only
// the file that contains slot 0 has these fields, because other shards may have outdated copies.
const auxIndex = "quorate-search-index"

// WriteIndexes adds definitions to an RDB file.
func WriteIndexes(e *rdb.Encoder, indexes []Index) {
	for _, x := range indexes {
		e.Aux(auxIndex, string(x.append(nil)))
	}
}

// IsIndexRecord reports whether WriteIndexes has written the record.
func IsIndexRecord(rec *rdb.Record) bool {
	return rec.Kind == rdb.AuxField && string(rec.Name) == auxIndex
}

// CollectIndex appends the definition in a record, and ignores other records. If several files use
// the same name or alias, the first definition counts.
func CollectIndex(indexes []Index, rec *rdb.Record) ([]Index, error) {
	if !IsIndexRecord(rec) {
		return indexes, nil
	}
	r := wire.Reader{Rest: rec.Text}
	x := readIndex(&r)
	if !r.Done() {
		return nil, errors.New("the file has an invalid definition of a search index")
	}
	for _, name := range x.Names() {
		if FindIndex(indexes, x.DB, name) >= 0 {
			return indexes, nil
		}
	}
	if len(indexes) == MaxIndexes {
		return nil, errors.New("the file defines more search indexes than a server can have")
	}
	return append(indexes, x), nil
}

// Names returns the name of the index, followed by its aliases.
func (x Index) Names() []string { return append([]string{x.Name}, x.Aliases...) }
