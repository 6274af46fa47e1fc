package retry

import (
	"sync"
	"time"
)

// BudgetTime is the size of a Budget. It covers several elections.
const BudgetTime = 5 * time.Second

// ShutdownTime is how long a server that stops still runs and retries its clients' commands.
const ShutdownTime = 5 * time.Second

// Budget limits the time that a request loses to failures, in all layers together. Only time that is
// charged counts, so a transfer, a queue or a lock can take longer. The zero value is full, and safe
// for concurrent use.
type Budget struct {
	mu    sync.Mutex
	spent time.Duration
	until time.Time // The end of the last charged period.
}

// OrNew returns b, or a full budget if b is nil.
func (b *Budget) OrNew() *Budget {
	if b == nil {
		return &Budget{}
	}
	return b
}

// Charge deducts the time from since until now, and reports whether any is left. It deducts nothing
// from before the last charge, so nested and parallel attempts count once.
//
// One long period does not take the last fifth. The process may have been frozen, or have waited for
// one that was, and has then had no chance to find the new primary.
func (b *Budget) Charge(since time.Time) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	now := time.Now()
	period := max(0, min(now.Sub(since), now.Sub(b.until)))
	if left := BudgetTime*4/5 - b.spent; left > 0 {
		period = min(period, left)
	}
	b.spent, b.until = b.spent+period, now
	return b.spent < BudgetTime
}

// Spent returns the time that has been charged.
func (b *Budget) Spent() time.Duration {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.spent
}

// Refill restores the budget after the request has made progress.
func (b *Budget) Refill() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.spent = 0
}

// Exhaust makes the next failure end the request.
func (b *Budget) Exhaust() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.spent = BudgetTime
}
