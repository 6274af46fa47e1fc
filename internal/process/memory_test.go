package process

import (
	"testing"
	"time"
)

// TestHeapWatch: room goes back once after a load has ended, not during it, and
// not for nothing.
func TestHeapWatch(t *testing.T) {
	const mb = 1 << 20
	h := heapWatch{patience: 2}
	for i, s := range []struct {
		allocated, live, held uint64
		want                  bool
	}{
		{10 * mb, 10 * mb, 20 * mb, false},
		{500 * mb, 100 * mb, 200 * mb, false}, // load
		{900 * mb, 100 * mb, 220 * mb, false},
		{901 * mb, 100 * mb, 220 * mb, false}, // quiet, one second
		{902 * mb, 100 * mb, 220 * mb, true},
		{903 * mb, 100 * mb, 190 * mb, false}, // it has just been done
		{904 * mb, 100 * mb, 190 * mb, false},
		{2000 * mb, 100 * mb, 220 * mb, false}, // load again
		{2001 * mb, 100 * mb, 130 * mb, false},
		{2002 * mb, 100 * mb, 130 * mb, false}, // little to give
		{2003 * mb, 100 * mb, 180 * mb, true},
		{9000 * mb, 4000 * mb, 9000 * mb, false},
		{9010 * mb, 4000 * mb, 9000 * mb, false}, // some load, though little beside the data
		{9020 * mb, 4000 * mb, 9000 * mb, false},
		{9030 * mb, 4000 * mb, 9000 * mb, false},
		{9031 * mb, 4000 * mb, 9000 * mb, false},
		{9032 * mb, 4000 * mb, 9000 * mb, true},
	} {
		if got := h.second(s.allocated, s.live, s.held); got != s.want {
			t.Errorf("second %d: %v, want %v", i, got, s.want)
		}
	}
}

// TestGarbageBudget runs several loads for a minute each. Sizes are in MiB.
func TestGarbageBudget(t *testing.T) {
	t.Setenv("GOGC", "")
	var b garbageBudget
	now := heapState{at: time.Now()}
	for _, c := range []struct{ live, perSecond, want uint64 }{
		{8, 1, 16}, {8, 50, 50}, {8, 900, 96},
		{384, 900, 144}, {384, 10, 120}, {384, 1, 16}, {64 << 10, 0, 1 << 10},
	} {
		now.live, now.work = c.live<<20, c.live<<20
		for range 60 {
			now.at, now.allocated = now.at.Add(time.Second), now.allocated+c.perSecond<<20
			b.update(now)
		}
		if b.bytes>>20 != c.want {
			t.Errorf("%+v: got %d", c, b.bytes>>20)
		}
		for garbage, want := range map[uint64]bool{0: false, b.bytes + 1: c.perSecond < 900} {
			if now.objects = now.live + garbage; b.spent(now) != want {
				t.Errorf("%+v: with %d bytes of garbage, spent is %v", c, garbage, !want)
			}
		}
	}
}
