package headroom

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestStepsTakeTurnsOnlyWhenMemoryIsShort(t *testing.T) {
	for name, c := range map[string]struct {
		taken       int64
		first, wait time.Duration
	}{
		"enough memory": {taken: 100 << 20, first: time.Millisecond},
		"short":         {taken: 228 << 20, first: time.Millisecond, wait: time.Millisecond},
		"stuck step":    {taken: 228 << 20, first: time.Hour, wait: longestTurn},
	} {
		synctest.Test(t, func(t *testing.T) {
			r, start := (&fakeProcess{taken: c.taken}).room(256<<20), time.Now()
			defer time.AfterFunc(c.first, r.begin(3<<20)).Stop()
			r.begin(3 << 20)()
			if got := time.Since(start).Truncate(time.Millisecond); got != c.wait {
				t.Errorf("%s: the second step waited %v, want %v", name, got, c.wait)
			}
		})
	}
}
