package operate

import (
	"testing"
	"testing/synctest"
	"time"
)

// TestEstimate checks that the slow start of a move yields no estimate, and distorts no later one.
func TestEstimate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var p pace
		for _, step := range []struct {
			after       time.Duration
			moved, want int64
		}{{0, 0, 0}, {time.Minute, 1, 0}, {time.Second, 2, 0}, {9 * time.Second, 1001, 100}} {
			time.Sleep(step.after)
			if got := p.average(step.moved); got != step.want {
				t.Errorf("after %d bytes: got %d bytes/s, want %d", step.moved, got, step.want)
			}
		}
	})
}
