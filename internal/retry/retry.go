// Package retry provides the cancellable sleep and the backoff for loops that repeat an operation.
//
// The package does not run the loop itself. Its callers differ in which errors they retry and in
// what they do between attempts, and a plain for loop states that more clearly than options would.
package retry

import (
	"context"
	"time"
)

// Sleep waits for d and returns true. It returns false as soon as ctx is done.
func Sleep(ctx context.Context, d time.Duration) bool { return SleepOrStop(ctx, nil, d) }

// SleepOrStop is like Sleep, but also returns false as soon as stop is closed.
func SleepOrStop(ctx context.Context, stop <-chan struct{}, d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return ctx.Err() == nil // select chooses at random if both are ready.
	case <-ctx.Done():
	case <-stop:
	}
	return false
}

// A Backoff is a delay that grows with each attempt. It is not safe for concurrent use.
type Backoff struct {
	Min, Max time.Duration // The first delay and the longest one.
	Factor   float64       // The growth per attempt. Zero means 2.

	last time.Duration
}

// Next returns the delay before the next attempt.
func (b *Backoff) Next() time.Duration {
	factor := b.Factor
	if factor == 0 {
		factor = 2
	}
	b.last = min(max(time.Duration(float64(b.last)*factor), b.Min), b.Max)
	return b.last
}

// Sleep waits for the next delay. It returns false as soon as ctx is done.
func (b *Backoff) Sleep(ctx context.Context) bool { return Sleep(ctx, b.Next()) }

// Reset makes the next delay Min again.
func (b *Backoff) Reset() { b.last = 0 }
