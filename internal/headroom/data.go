package headroom

import "sync/atomic"

// This file counts stored data against the process's memory limit, and tells callers how close that
// limit is. Its thresholds refer to the reserve, the memory that is kept free for small
// allocations, which are not checked.
//
// Stored data can need more memory later than it has resident now: a string of zeros has no pages
// until it is written, and a copy shares those of its source until either changes or the node
// restarts. So the process counts as at least as large as the nominal size of its data.

var data atomic.Int64

// Account records a change in the nominal size of the process's keys and indexes.
func Account(bytes int64) {
	if bytes != 0 {
		data.Add(bytes)
		process.account(bytes)
	}
}

// Data returns the nominal size of the process's keys and indexes, in bytes.
func Data() int64 { return data.Load() }

func (r *tracker) account(bytes int64) {
	if r.used.Add(max(bytes, -bytes)); r.deleted.Add(-bytes) < 0 {
		r.deleted.Store(0)
	}
}

// collectDeleted frees deleted data if that adds much to what is left. The runtime collects only after
// allocations, and a full process refuses those.
func (r *tracker) collectDeleted() {
	if n := r.deleted.Load(); n > r.reserve()/8 && n > r.remaining()/4 && r.deleted.CompareAndSwap(n, 0) {
		r.collect()
	}
}

// committed estimates the least memory that the process needs once all its data is resident.
func committed() int64 {
	const emptyServer, overheadShare = 24 << 20, 32
	n := data.Load()
	return emptyServer + n + n/overheadShare
}

// Growth returns by how many bytes the data may grow before the caller must ask again. It is zero
// if memory is low.
func Growth() int64 {
	if process.low(0) {
		return 0
	}
	return max(process.spare.Load()-process.reserve()/8*7, 0)
}

// available returns the bytes that any allocation can get, also one outside the heap.
func (u usage) available() int64 { return u.left - u.held + u.idle/idleFragments }

// Exhausted reports whether half of the reserve is gone. Writes are refused well before that, so
// the caller should free what it can rebuild.
func Exhausted() bool { return process.untilExhausted(0) < 0 }

// Ample reports whether at least four times the reserve was left at the last measurement.
func Ample() bool { return process.last.Load().remaining() >= 4*process.reserve() }

// Tight reports whether at most twice the reserve is left.
func Tight() bool { return Left() < 2*process.reserve() }

// InReserve reports whether live data had taken a quarter of the reserve at the last measurement.
func InReserve() bool { return process.reclaimable.Load() < process.reserve()/4*3 }

// Spare returns how much the process can allocate after n bytes, and still be clearly short of
// Exhausted. It is negative if n bytes do not fit. It is for work that can be abandoned, and is
// cheaper to repeat than an index build.
func Spare(n int64) int64 {
	// Reservations count until they are released, so a part of them is already allocated.
	return process.untilExhausted(n + process.reserve()/8 + Promised()/2)
}

// untilExhausted returns the distance to Exhausted after n more bytes have been allocated.
func (r *tracker) untilExhausted(n int64) int64 {
	if bytes := r.last.Load().available()/2 - n - r.reserve(); bytes > 0 && r.fresh.Load() {
		return bytes
	}
	left := func() int64 { return r.measure().available() - n - r.reserve()/2 }
	if bytes := left(); bytes > 0 {
		return bytes
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	margin := r.reserve() / 16 // With less, the next collection would follow at once.
	if left() < margin {
		r.collect()
	}
	return left() - margin
}

// ScriptBudget returns how many bytes a script may hold. It is a quarter of the free memory,
// because replies are copied, buffers grow, and garbage remains for a while. It uses the last
// measurement, so it is cheap.
func ScriptBudget() int64 { return max(process.reclaimable.Load(), process.reserve()/2) / 4 }

// Allowance returns how many bytes the commands of one log entry may allocate. It is at least
// Asking, and covers what Take has just granted.
func Allowance() int64 {
	free, reserve := process.reclaimable.Load(), process.reserve()
	margin := min(reserve/2+free/8, reserve) // The error of the estimates grows with their sum.
	return max(free-margin, Asking)
}
