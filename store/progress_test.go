package store

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestLag(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var p progress
		for i, c := range []struct {
			due, applied uint64
			seconds      time.Duration
		}{
			{0, 0, 0},
			{10, 9, 0}, {20, 19, 0}, {30, 29, 0}, // Busy, but keeping up.
			{40, 29, 1}, {50, 29, 2}, // Stuck.
			{60, 30, 2}, {70, 40, 2}, {70, 50, 2}, {70, 55, 3}, // Slow.
			{70, 70, 0},
			{90, 70, 0}, {80, 70, 1}, {80, 80, 0}, // A new leader has replaced some entries.
		} {
			time.Sleep(time.Second)
			if got := p.measure(c.due, func(index uint64) bool { return index <= c.applied }); got != c.seconds*time.Second {
				t.Errorf("in second %d, the lag is %v, want %v", i, got, c.seconds*time.Second)
			}
		}
	})
}

func TestWriteTimeOfVerySlowDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var w writeTimes
		for range 8 {
			w.note(time.Now().Add(-time.Millisecond))
		}
		for _, want := range []time.Duration{time.Millisecond, time.Second} {
			w.note(time.Now().Add(-time.Second))
			if got, _ := w.least(); got != want {
				t.Errorf("the write time is %v, want %v", got, want)
			}
		}
	})
}

// TestBlockedDiskIsBehind checks that a replica is unhealthy while a disk operation is overdue,
// even if no entry waits for it.
func TestBlockedDiskIsBehind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := NewDisk(t.TempDir(), time.Hour, 0, func(err error) { t.Error(err) }, nil, func(bool, int64) {})
		t.Cleanup(disk.Close)
		g := openGroups(t, 1, func(o *GroupOptions) { o.Replica.Disk = disk })[0]
		go disk.do("write", func() error { time.Sleep(maxHealthyLag + 2*watchEvery); return nil })
		for _, c := range []struct {
			after time.Duration
			want  error
		}{{maxHealthyLag, nil}, {watchEvery, errDiskBlocked}, {2 * watchEvery, nil}} {
			time.Sleep(c.after)
			if synctest.Wait(); g.Behind() != c.want {
				t.Errorf("%v later: got %v, want %v", c.after, g.Behind(), c.want)
			}
		}
	})
}
