package dispatch

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/store"
)

// TestLoop gives 20 attempts of 900 ms the same verdict, and then succeeds.
func TestLoop(t *testing.T) {
	const attemptTime = 900 * time.Millisecond
	stopped, failure := make(chan struct{}), Failed(store.ErrNoQuorum)
	close(stopped)
	for name, c := range map[string]struct {
		loop     Loop
		verdict  Verdict
		attempts int
		err      error
	}{
		"final":     {verdict: Final(store.ErrUncertain), attempts: 1, err: store.ErrUncertain},
		"advanced":  {verdict: Advanced(), attempts: 21},
		"blocked":   {verdict: Blocked(), attempts: 21},
		"failed":    {verdict: failure, attempts: 6, err: store.ErrNoQuorum},
		"waited":    {verdict: failure.After(attemptTime), attempts: 21},
		"stopped":   {loop: Loop{Stop: stopped}, verdict: failure, attempts: 1, err: store.ErrClosed},
		"abandoned": {loop: Loop{Abandoned: func() bool { return true }}, verdict: Advanced(), attempts: 1, err: store.ErrAbandoned},
	} {
		synctest.Test(t, func(t *testing.T) {
			attempts := 0
			c.loop.Pause = Every(time.Second - attemptTime)
			err := c.loop.Run(func() Verdict {
				if attempts++; attempts > 20 {
					return Final(nil)
				}
				time.Sleep(attemptTime)
				return c.verdict
			})
			if attempts != c.attempts || !errors.Is(err, c.err) {
				t.Errorf("%s: %v after %d attempts, want %v after %d", name, err, attempts, c.err, c.attempts)
			}
		})
	}
}

func TestPausesGrowInOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began, attempts := time.Now(), 0
		var last time.Duration
		err := Loop{Pause: Every(3 * time.Millisecond)}.Run(func() Verdict {
			if pause := time.Since(began) - last; pause > max(3*time.Millisecond, last/20) {
				t.Errorf("a pause of %v after %v", pause, last)
			}
			attempts, last = attempts+1, time.Since(began)
			return Failed(store.ErrNotLeader)
		})
		if attempts > 150 || err != store.ErrNotLeader {
			t.Errorf("%v after %d attempts", err, attempts)
		}
	})
}

func TestNestedLoopsShareTheBudget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, began := Loop{Budget: &retry.Budget{}, Pause: Every(time.Millisecond)}, time.Now()
		err := l.Run(func() Verdict { return Failed(l.Run(func() Verdict { return Failed(store.ErrNotLeader) })) })
		if took := time.Since(began); err != store.ErrNotLeader || took.Round(time.Second) != retry.BudgetTime {
			t.Errorf("%v after %v", err, took)
		}
	})
}
