package catalog

import (
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/internal/wire"
)

// These limits apply to all indexes of a server together.
const (
	MaxIndexes    = 1024
	MaxIndexBytes = 1 << 20 // As encoded.
)

// Index is the definition of a search index.
//
// It keeps the client's arguments instead of a parsed schema. A new option then needs no new encoding,
// and applying a log entry does not depend on the parser.
type Index struct {
	ID      uint64 // Distinguishes indexes that have had the same name.
	DB      int
	Name    string
	Args    []string // Those of FT.CREATE after the name, followed by the fields that FT.ALTER has added.
	Aliases []string
	// Synonyms alternates between the name of a group and one of its words.
	Synonyms []string
}

// hasSynonyms is a flag in the encoded number of the database.
const hasSynonyms = 1 << 32

func (x Index) append(dst []byte) []byte {
	db := uint64(x.DB)
	if len(x.Synonyms) > 0 {
		db |= hasSynonyms
	}
	dst = wire.AppendBytes(wire.AppendNumbers(dst, x.ID, db), x.Name)
	dst = wire.AppendStrings(wire.AppendStrings(dst, x.Args), x.Aliases)
	if len(x.Synonyms) > 0 {
		dst = wire.AppendStrings(dst, x.Synonyms)
	}
	return dst
}

func readIndex(r *wire.Reader) Index {
	id, db := r.Number(), r.Number()
	if db&^hasSynonyms >= keyspace.MostDatabases {
		r.Fail()
	}
	x := Index{ID: id, DB: int(db &^ hasSynonyms), Name: string(r.Bytes()), Args: r.Strings(), Aliases: r.Strings()}
	if db&hasSynonyms != 0 {
		x.Synonyms = r.Strings()
	}
	return x
}

// Fingerprint identifies the definition, apart from its aliases.
func (x Index) Fingerprint() uint64 {
	x.Aliases = nil
	return xxhash.Sum64(x.append(nil))
}

// FindIndex returns the position of the index with the given name or alias, or -1.
func FindIndex(indexes []Index, db int, name string) int {
	for i := range indexes {
		if x := &indexes[i]; x.DB == db && (x.Name == name || slices.Contains(x.Aliases, name)) {
			return i
		}
	}
	return -1
}
