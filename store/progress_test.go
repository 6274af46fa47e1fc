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
