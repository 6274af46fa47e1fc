package regions

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/fsm/pieces"
	"github.com/quorate/quorate/fsm/stamp"
)

// TestCompleteTime checks the time that REGIONS PROMOTE reports: the shard must have every write
// that any shard of any source acknowledged before it.
func TestCompleteTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := &progress{g: openShard(t), sources: 2}
		p.begin(eu, 2)
		p.begin(us, 1)
		for _, step := range []struct {
			name           string
			source         stamp.Life
			stream         int
			caughtUp, want int64 // Unix ms, or 0 if unknown
		}{
			{"a shard has not reported", eu, 0, 300, 0},
			{"a region has not reported", eu, 1, 100, 0},
			{"a region has never caught up", us, 0, 0, 0},
			{"all have caught up", us, 0, 200, 100},
			{"the slowest advances", eu, 1, 400, 200},
			{"a region falls behind", us, 0, 0, 200},
		} {
			var at time.Time
			if step.caughtUp != 0 {
				at = time.UnixMilli(step.caughtUp)
			}
			p.advance(step.stream, pieces.Progress{Life: step.source}, at)
			if got := p.complete(); got != step.want {
				t.Errorf("%s: got %d, want %d", step.name, got, step.want)
			}
		}
	})
}
