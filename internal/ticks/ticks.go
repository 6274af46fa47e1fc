// Package ticks aligns periodic timers so that they fire together.
//
// The cost of an idle process lies mostly in its wake-ups, each of which also wakes the runtime's
// monitor. A dozen independent one-second tickers wake the process a dozen times per second; with
// [After] they wake it once. A [Pace] lets loops poll often after a change, and rarely otherwise.
package ticks

import (
	"math/rand/v2"
	"time"
)

// phase is drawn by each process, so that those of one machine don't all wake up at the same moment.
var phase = time.Duration(rand.Int64N(int64(time.Hour)))

// soon is how near the next moment may be for the one behind it to be taken: a timer may run out a little early.
const soon = time.Millisecond

// After returns a channel that gets the time at the next moment of a period, which is at most that and a millisecond away. It
// takes the place of a ticker in a loop. Periods that divide each other have moments in common.
func After(period time.Duration) <-chan time.Time { return time.After(Until(period)) }

// Until returns how long it is until the next moment of a period.
func Until(period time.Duration) time.Duration { return until(time.Now(), period) }

func until(now time.Time, period time.Duration) time.Duration {
	left := period - (time.Duration(now.UnixNano())+phase)%period
	if left < min(soon, period/2) {
		left += period
	}
	return left
}
