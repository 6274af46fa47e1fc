package store

import (
	"sync/atomic"
	"testing"
	"time"
)

// TestTimersAllowForDistance checks the time limits themselves, because an election or a transfer with
// too little time can still succeed by chance.
func TestTimersAllowForDistance(t *testing.T) {
	const timeout, trip = 300 * time.Millisecond, 400 * time.Millisecond
	timers := newRaftTimers(stoppedRaft(t), "a", timeout, new(atomic.Int64), nil)
	timers.allowFor(trip)
	timers.adapt(timers.first + 1)
	if got := timers.lib.Config().ElectionTimeout; got < 3*trip {
		t.Errorf("an election may take %v, but needs three round trips of %v", got, trip)
	}
	timers.follow("a")
	timers.allowTransfer(trip)
	if got := timers.lib.Config().ElectionTimeout; got < 3*trip {
		t.Errorf("a transfer may take %v, but needs three round trips of %v", got, trip)
	}
}
