package budget

import "time"

// This file lets a request reserve memory before it allocates it. A Budget limits the bytes that
// concurrent requests use together. A request that does not fit waits in a queue until others have
// returned enough.

// Share is one request's or client's part of a budget. One goroutine may use it at a time.
type Share struct {
	Budget *Budget
	claim  claim
}

// Try grows the share by n bytes, unless it would have to wait.
func (s *Share) Try(n int64) bool { return s.Budget.try(&s.claim, n) }

// Await waits for the share's turn and grows it by n bytes. It gives up and returns false if stop
// returns true.
func (s *Share) Await(n int64, stop func() bool) bool {
	if !s.Budget.enqueue(&s.claim, n) {
		return true
	}
	check := time.NewTicker(100 * time.Millisecond)
	defer check.Stop()
	for {
		select {
		case <-s.claim.turn:
			return true
		case <-check.C:
			if stop() && s.Budget.withdraw(&s.claim) {
				return false
			}
		}
	}
}

// Force grows the share by n bytes regardless of the limit, for memory that is already allocated.
func (s *Share) Force(n int64) { s.Budget.force(&s.claim, n) }

// Give returns n bytes of the share.
func (s *Share) Give(n int64) { s.Budget.give(&s.claim, n) }

// Delays reports whether the share holds memory while any share waits. Any goroutine may call it.
func (s *Share) Delays() bool { return s.Budget.delays(&s.claim) }
