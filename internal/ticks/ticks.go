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

// phase is random for each process, so that the processes of a machine do not wake up together.
var phase = time.Duration(rand.Int64N(int64(time.Hour)))

// minWait is the distance below which a tick is skipped. A timer may fire slightly early, and must
// not yield the same tick twice.
const minWait = time.Millisecond

// After returns a channel that receives the time at the period's next tick, at most period plus a
// millisecond from now. Use it in a loop instead of a ticker. If one period divides another, their
// ticks coincide.
func After(period time.Duration) <-chan time.Time { return time.After(Until(period)) }

// Until returns the time until the period's next tick.
func Until(period time.Duration) time.Duration { return until(time.Now(), period) }

func until(now time.Time, period time.Duration) time.Duration {
	left := period - (time.Duration(now.UnixNano())+phase)%period
	if left < min(minWait, period/2) {
		left += period
	}
	return left
}
