package ticks

import (
	"testing"
	"testing/synctest"
	"time"
)

// TestUntil: whoever waits for one period wakes up together with the others, and a timer that runs out early brings no second
// wake-up.
func TestUntil(t *testing.T) {
	now := time.Now()
	next := now.Add(until(now, time.Second))
	for _, early := range []time.Duration{time.Second - 2*minWait, 300 * time.Millisecond, 2 * minWait} {
		at := next.Add(-early)
		if got := at.Add(until(at, time.Second)); !got.Equal(next) {
			t.Errorf("%v before a moment the next is %v from it", early, got.Sub(next))
		}
		if got := at.Add(until(at, 5*time.Second)); got.Sub(next)%time.Second != 0 {
			t.Errorf("a longer period has its moment %v from one of the shorter", got.Sub(next))
		}
	}
	if got := until(next.Add(-minWait/2), time.Second); got != time.Second+minWait/2 {
		t.Errorf("a timer that ran out early waits %v for the next moment", got)
	}
	if got := until(next, time.Second); got != time.Second {
		t.Errorf("from one moment to the next it is %v", got)
	}
}

// TestPace: loops look rarely until something changes, then at once, and often for a while.
func TestPace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var p Pace
		looks := 0
		wait := func() {
			at, changed := p.Next(100*time.Millisecond, 10*time.Second)
			select {
			case <-at:
			case <-changed:
			}
			looks++
		}
		for began := time.Now(); time.Since(began) < time.Minute; {
			wait()
		}
		if looks > 8 {
			t.Errorf("%d looks in a minute in which nothing happened", looks)
		}
		time.AfterFunc(time.Millisecond, p.Stir)
		began := time.Now()
		wait()
		if took := time.Since(began); took > 100*time.Millisecond {
			t.Errorf("a change was noticed after %v", took)
		}
		looks = 0
		for began := time.Now(); time.Since(began) < time.Second; {
			wait()
		}
		if looks < 9 {
			t.Errorf("%d looks in the second after a change", looks)
		}
	})
}
