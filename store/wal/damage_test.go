package wal

import (
	"errors"
	"math/rand/v2"
	"os"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/test/seeds"
)

// flip changes a random bit of an entry's record.
func flip(t *testing.T, r *rand.Rand, l *Log, index uint64) {
	t.Helper()
	p, _ := l.locate(index)
	f, err := os.OpenFile(p.seg.path, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	b, at := []byte{0}, p.off+r.Int64N(int64(p.size))
	_, readErr := f.ReadAt(b, at)
	b[0] ^= 1 << r.IntN(8)
	if _, err := f.WriteAt(b, at); errors.Join(readErr, err, f.Close()) != nil {
		t.Fatal(readErr, err)
	}
}

// TestDamageWhileOpen damages entries of two groups, and reads only the first. Compaction must find the
// second instead of copying it, and the repaired log must open with all other entries.
func TestDamageWhileOpen(t *testing.T) {
	r := rand.New(rand.NewPCG(seeds.New(t), 0))
	for round := range 12 {
		dir, want := t.TempDir(), model{}
		w := open(t, dir)
		count := 2 + r.Uint64N(60)
		for i := uint64(1); i <= count; i++ {
			for group := range uint32(3) {
				want[group] = append(want[group], entry(i, 1, r.IntN(200)))
				if err := w.Group(group).StoreLog(want[group][i-1]); err != nil {
					t.Fatal(err)
				}
			}
		}
		if round%2 == 0 { // The checksums then come from the files.
			if err := w.Close(); err != nil {
				t.Fatal(err)
			}
			w = open(t, dir)
		}
		damaged := []uint64{1 + r.Uint64N(count), 0}
		damaged[1] = 1 + r.Uint64N(max(damaged[0]-1, 1))
		flip(t, r, w.Group(0), damaged[0])
		flip(t, r, w.Group(1), damaged[1])
		if err := w.Group(0).GetLog(damaged[0], &raft.Log{}); !errors.As(err, new(*DamageError)) {
			t.Fatalf("reading a damaged entry: %v", err)
		}
		for step, clean := 0, false; !clean; step++ {
			for group := range uint32(3) {
				l := w.Group(group)
				index, damage := l.Damage()
				if clean = damage == nil; step > 100 || index != 0 && (index != damaged[group] || len(l.DamageFound()) == 0) {
					t.Fatalf("step %d: group %d reports entry %d, %v", step, group, index, damage)
				}
				if index != 0 {
					want[group] = want[group][index:]
				}
				if err := errors.Join(l.DeleteRange(0, index), l.Compact()); err != nil {
					t.Fatal(err)
				}
			}
		}
		if err := w.Close(); err != nil {
			t.Fatal(err)
		}
		w = open(t, dir)
		want.check(t, w)
		if err := w.Close(); err != nil {
			t.Fatal(err)
		}
	}
}
