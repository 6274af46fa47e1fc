package wal

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/test/seeds"
)

// TestRepairAfterCompaction damages the sectors of random logs in turn, and interrupts each repair
// with a power failure. Compaction has moved and deleted entries, so the part before the damage can
// have gaps.
func TestRepairAfterCompaction(t *testing.T) {
	r := rand.New(rand.NewPCG(seeds.New(t), 1))
	for range 20 {
		x := &run{d: newDisk(true), r: r, now: model{}, term: 1}
		if err := x.open(); err != nil {
			t.Fatal(err)
		}
		var past []model
		for range 150 {
			if err := x.steps(1); err != nil {
				t.Fatal(err)
			}
			past = append(past, x.now)
		}
		if err := x.w.Close(); err != nil {
			t.Fatal(err)
		}
		for _, name := range slices.Sorted(maps.Keys(x.d.dir)) {
			for at := 0; strings.HasSuffix(name, segmentSuffix) && at < len(x.d.dir[name].cache); at += align {
				if testing.Short() && r.IntN(10) > 0 {
					continue
				}
				if err := repairTwice(x.d.flip(name, 8*at), r, past); err != nil {
					t.Fatalf("byte %d of %s: %v", at, name, err)
				}
			}
		}
	}
}

// repairTwice repairs a log, once with a power failure and once without. It then checks that the
// log opens, has only entries that it had before, and takes more.
func repairTwice(d *disk, r *rand.Rand, past []model) error {
	accept := func(*WAL) error { return nil }
	d.crashAt = 1 + r.IntN(60)
	if _, err := repair(d, "dir", accept); err != nil && !errors.Is(err, errPower) {
		return err
	}
	x := &run{d: d.afterPowerFailure(r), r: r, now: model{}, term: 1000}
	if _, err := repair(x.d, "dir", accept); err != nil {
		return err
	}
	if err := x.open(); err != nil {
		return err
	}
	for g := range uint32(4) {
		first, _ := x.w.Group(g).FirstIndex()
		last, _ := x.w.Group(g).LastIndex()
		for _, m := range past {
			from := slices.IndexFunc(m[g], func(e *raft.Log) bool { return e.Index == first })
			if end := from + int(last-first) + 1; from >= 0 && end <= len(m[g]) && holdsEntries(x.w.Group(g), m[g][from:end]) {
				x.now[g] = m[g][from:end]
			}
		}
	}
	if err := errors.Join(x.holds(), x.steps(3), x.w.Close()); err != nil {
		return fmt.Errorf("after the repair: %w", err)
	}
	return x.now.compareOn(x.d)
}

func holdsEntries(l *Log, want []*raft.Log) bool {
	return !slices.ContainsFunc(want, func(e *raft.Log) bool {
		var got raft.Log
		return l.GetLog(e.Index, &got) != nil || got.Term != e.Term || !slices.Equal(got.Data, e.Data)
	})
}
