package headroom

// This file derives the limits on the memory of clients from the meter.

// leastRequest is the size of a request that any process accepts.
const leastRequest = 8 << 20

// RequestLimit returns the size of the largest request, or of a transaction's queue. A request is
// copied three times on its way through the log, so it may take a quarter of the free memory. It
// may always take an eighth of the capacity, so that a full node can still read it and refuse it.
func RequestLimit() int64 { return max(process.reclaimable.Load()/4, Capacity()/8, leastRequest) }

// FitsInput reports whether a buffer of n bytes for a client's input fits. Unlike Fits, it uses
// most of the reserve, because a full node must read the commands that free memory.
func FitsInput(n int64) bool {
	r := process
	return n < Asking && !r.low(n) || r.fits(n, 0, r.reserve()/4)
}

// FitsState reports whether clients may keep n more bytes between their commands, such as queued
// transactions and subscriptions, beside those that they all hold. If memory is low, they get a
// quarter of the reserve.
func FitsState(n, held int64) bool {
	r := process
	return held+n <= r.reserve()/4 || !r.low(n) && (n < Asking || r.grant(n))
}
