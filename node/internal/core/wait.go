package core

import (
	"context"
	"time"

	"github.com/quorate/quorate/internal/retry"
)

// Elapsed returns a condition that is so after a while.
func Elapsed(d time.Duration) func() bool {
	end := time.Now().Add(d)
	return func() bool { return time.Now().After(end) }
}

// LeaderPoll is how often a command that waits for a group's leader looks for it: each look is cheap, and each pause is
// one more in which a client has no answer.
const LeaderPoll = time.Millisecond

// PollFast waits for what takes a moment, for which clients wait.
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

// Poll looks until ok or until ctx ends, which is false.
func Poll(ctx context.Context, ok func() bool) bool {
	for !ok() {
		if !retry.Sleep(ctx, PollInterval) {
			return false
		}
	}
	return true
}
