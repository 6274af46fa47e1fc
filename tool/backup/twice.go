package backup

import (
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"slices"

	"github.com/quorate/quorate/fsm/rdb"
)

// A file with a key twice, as tools that merge RDB files make it, would stop a restore in the middle, and nobody knows which value is meant.
// redis-server refuses it, too. To find one, eight bytes a key are kept while the file is read, a small part of what the keys take in a
// server. Only if two are equal is the file read again, for their names.

// fingerprints are those of the keys of a file.
type fingerprints struct {
	seed maphash.Seed
	all  []uint64
}

func newFingerprints() *fingerprints { return &fingerprints{seed: maphash.MakeSeed()} }

func (f *fingerprints) of(rec *rdb.Record) uint64 {
	var h maphash.Hash
	h.SetSeed(f.seed)
	_ = h.WriteByte(byte(rec.DB)) // never fails
	_ = h.WriteByte(byte(rec.DB >> 8))
	_, _ = h.Write(rec.Key)
	return h.Sum64()
}

func (f *fingerprints) add(rec *rdb.Record) { f.all = append(f.all, f.of(rec)) }

// equal returns those that are there more than once.
func (f *fingerprints) equal() map[uint64]bool {
	slices.Sort(f.all)
	twice := map[uint64]bool{}
	for i := 1; i < len(f.all); i++ {
		if f.all[i] == f.all[i-1] {
			twice[f.all[i]] = true
		}
	}
	return twice
}

// mustBeUnique returns an error if a key is in the file twice.
func (s *source) mustBeUnique(ctx context.Context, f *fingerprints, show *progress) error {
	suspects := f.equal()
	f.all = nil
	if len(suspects) == 0 {
		return nil
	}
	type name struct {
		db  int
		key string
	}
	seen := map[name]bool{}
	again := &source{place: s.place, path: s.path, files: s.files, name: s.name, identities: s.identities, unique: true}
	show.begin("search for duplicate keys", 0)
	_, err := again.read(ctx, show, func(rec *rdb.Record, _ int64) error {
		if rec.Kind != rdb.KeyValue || !suspects[f.of(rec)] {
			return nil
		}
		n := name{rec.DB, string(rec.Key)}
		if seen[n] && len(s.files) > 1 {
			return fmt.Errorf("%s: %w: %.80q in database %d (%w)", s.path, errTwice, rec.Key, rec.DB, errOverlap)
		} else if seen[n] {
			return fmt.Errorf("%s: %w: %.80q in database %d", s.path, errTwice, rec.Key, rec.DB)
		}
		seen[n] = true
		return nil
	})
	return err
}

// errOverlap marks a duplicate key in a source with several files, which does not imply corruption.
var errOverlap = errors.New("several files are read as one")

var errTwice = errors.New("the file contains the same key twice, so its value is ambiguous")
