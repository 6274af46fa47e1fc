package backup

import (
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"slices"

	"github.com/quorate/quorate/fsm/rdb"
)

// This file detects duplicate keys in a source, which tools that merge RDB files can produce. A
// duplicate has an ambiguous value and would stop a restore halfway. redis-server rejects it too.
//
// The first pass keeps only an 8-byte hash per key. If two hashes are equal, a second pass compares
// the key names.

// fingerprints holds a hash of the database number and name of each key.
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

// duplicates returns the hashes that occur more than once.
func (f *fingerprints) duplicates() map[uint64]bool {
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
	suspects := f.duplicates()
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
			return fmt.Errorf("%s: %w: %.80q in database %d (%w)", s.path, errDuplicateKey, rec.Key, rec.DB, errOverlap)
		} else if seen[n] {
			return fmt.Errorf("%s: %w: %.80q in database %d", s.path, errDuplicateKey, rec.Key, rec.DB)
		}
		seen[n] = true
		return nil
	})
	return err
}

// errOverlap marks a duplicate key in a source with several files, which does not imply corruption.
var errOverlap = errors.New("several files are read as one")

var errDuplicateKey = errors.New("the file contains the same key twice, so its value is ambiguous")
