package store

import (
	"testing"
	"testing/synctest"
	"time"
)

// TestFlowLag writes ten entries in each step, to a follower that stores fewer and then more than
// that.
func TestFlowLag(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const step = 100 * time.Millisecond
		var l flowLag
		var last, stored uint64
		for _, rate := range []uint64{2, 18} {
			for i := range 5000 {
				time.Sleep(step)
				last, stored = last+10, stored+rate
				got, want := l.measure(last, stored), time.Duration(last-stored)*step/10
				if got > want || got < want-2*step-want/10 && rate < 10 {
					t.Fatalf("the lag is %v, want %v", got, want)
				}
				if i > 200 && l.grows() != (rate < 10) {
					t.Fatalf("with a lag of %v and %d entries in a step, grows is %t", got, rate, l.grows())
				}
				if len(l.waiting) > 1000 {
					t.Fatalf("there are %d samples", len(l.waiting))
				}
			}
		}
	})
}
