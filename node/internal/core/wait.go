package core

import (
	"context"
	"time"

	"github.com/quorate/quorate/internal/retry"
)

// Elapsed returns a condition that becomes true after d.
func Elapsed(d time.Duration) func() bool {
	end := time.Now().Add(d)
	return func() bool { return time.Now().After(end) }
}

// LeaderPoll is how often a waiting command checks for a leader. Checks are cheap, and any delay
// adds to the client's latency.
const LeaderPoll = time.Millisecond

// PollFast is like Poll with a much shorter interval, for brief waits that delay clients.
func PollFast(ctx context.Context, so func() bool) bool {
	for !so() {
		if ctx.Err() != nil {
			return false
		}
		time.Sleep(100 * time.Microsecond)
	}
	return true
}

// PollInterval is the time between two checks of a polled condition.
const PollInterval = 5 * time.Millisecond

// Poll checks ok every PollInterval until it holds. It returns false if ctx ends first.
func Poll(ctx context.Context, ok func() bool) bool {
	for !ok() {
		if !retry.Sleep(ctx, PollInterval) {
			return false
		}
	}
	return true
}
