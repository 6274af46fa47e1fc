package dispatch

import (
	"context"
	"time"

	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/store"
)

// This file has the retry loop that hides brief failures from clients: a shard is electing a
// primary, a cross-shard transaction was aborted, or no region accepts a write yet. The layers that
// handle these cases are nested, so they charge lost time to one budget for each request. Separate
// timeouts would multiply.

// maxAttempts ends a request that keeps failing without using up its time budget.
const maxAttempts = 10_000

// pauseShare makes a pause last at least this fraction of the time that the request has lost. That
// hardly prolongs a failover, and keeps thousands of waiting clients from using a core in an outage.
const pauseShare = 20

// Loop repeats the attempts of a request. A layer only classifies the outcome of each attempt. The loop
// decides how long to pause, which time to charge, and when to give up.
type Loop struct {
	Budget    *retry.Budget   // That of the request, or nil for a new one.
	Pause     retry.Backoff   // After Blocked and Failed.
	Stop      <-chan struct{} // Ends a pause with store.ErrClosed. It may be nil.
	Abandoned func() bool     // Prevents a retry with store.ErrAbandoned. It may be nil.
}

// Verdict is the outcome of an attempt. Unless it is Final, repeating the attempt must be safe.
type Verdict struct {
	kind   verdictKind
	err    error
	waited time.Duration
}

type verdictKind uint8

const (
	final verdictKind = iota
	advanced
	blocked
	failed
)

// Final ends the loop with err, which may be nil.
func Final(err error) Verdict { return Verdict{err: err} }

// Advanced asks for another attempt at once, because this one has made progress. It costs no budget.
func Advanced() Verdict { return Verdict{kind: advanced} }

// Blocked asks for another attempt after a pause, because other requests came first. It costs no budget.
func Blocked() Verdict { return Verdict{kind: blocked} }

// Failed asks for another attempt after a pause. If the budget is used up, the loop returns err.
func Failed(err error) Verdict { return Verdict{kind: failed, err: err} }

// After exempts the time for which a failed attempt has waited for locks, queues or transfers.
func (v Verdict) After(waited time.Duration) Verdict {
	v.waited = waited
	return v
}

// Every returns a constant pause.
func Every(d time.Duration) retry.Backoff { return retry.Backoff{Min: d, Max: d} }

// Run calls attempt until its verdict is final or a limit is reached. The first attempt is not charged,
// so the budget starts at the first failure, and a request that succeeds never reads the clock.
func (l Loop) Run(attempt func() Verdict) error {
	var began time.Time
	for n := range maxAttempts {
		switch v := attempt(); v.kind {
		case final:
			return v.err
		case advanced:
		case blocked, failed:
			if began = began.Add(v.waited); n == 0 {
				began = time.Now()
			}
			l.Budget = l.Budget.OrNew()
			if !retry.SleepOrStop(context.Background(), l.Stop, max(l.Pause.Next(), l.Budget.Spent()/pauseShare)) {
				return store.ErrClosed
			}
			if v.kind == failed && !l.Budget.Charge(began) {
				return v.err
			}
		}
		if l.Abandoned != nil && l.Abandoned() {
			return store.ErrAbandoned
		}
		began = time.Now()
	}
	return store.ErrOverloaded
}
