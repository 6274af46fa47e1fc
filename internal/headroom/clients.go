package headroom

// This file derives the limits on the memory of clients from the meter.

// leastTransaction is the size of a transaction that any process accepts.
const leastTransaction = 8 << 20

// TransactionLimit returns the largest size of a transaction's queue. It is copied three times on
// its way through the log, so it may take a quarter of the free memory.
func TransactionLimit() int64 {
	return max(process.reclaimable.Load()/4, Capacity()/8, leastTransaction)
}

// FitsRequest reports whether a client's input buffer may grow from held to size bytes. known is the
// minimum size of the arriving command, and all is the total size of all clients' buffers.
//
// A large command must leave room for its copies. A small one may use the reserve, but only while
// the total is low, because other nodes may be forwarding as much.
func FitsRequest(held, size, known, all int64) bool {
	const copies = 3
	switch r := process; {
	case max(size, known) > r.reserve()/8:
		return r.fits(size, max(copies*known-size-held, 0), r.reserve())
	case all > r.reserve()/4:
		return !r.low(size)
	}
	return FitsInput(size)
}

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

// CacheLimit returns how many bytes a table may hold whose entries can be dropped at any time. It
// uses the last measurement, so it is cheap.
func CacheLimit() int64 {
	if Ample() {
		return Capacity() / 4
	}
	return process.reserve() / 4
}

// Working returns the free memory from which budgets for concurrent commands are derived, so that
// they shrink as the data grows. It uses the last measurement, so it is cheap.
func Working() int64 {
	reserve := process.reserve()
	return max(process.reclaimable.Load()-reserve, reserve/2)
}
