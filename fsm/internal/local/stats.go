package local

import "sync/atomic"

// Stats are counters of this process, not part of the replicated state.
type Stats struct {
	Hits, Misses, Expired, ExpiredFields, Evicted, Changes, Panics atomic.Int64

	// LoggedHits and LoggedMisses are the part of Hits and Misses from log entries and cross-shard
	// commands. Other replicas may count the same lookups, so they must not be added across
	// replicas.
	LoggedHits, LoggedMisses atomic.Int64

	// LazyFreed counts the values that Redis would free in the background after UNLINK, FLUSHALL
	// ASYNC or FLUSHDB ASYNC. Here, the garbage collector treats them like values deleted by DEL.
	LazyFreed atomic.Int64

	// FenceRejections counts the FENCE commands whose token was not valid.
	LeasesGranted, LeasesExpired, FenceRejections atomic.Int64

	// CaptureRejections counts the operations that were refused because of a backlog.
	CaptureEntries, CaptureResets, CaptureRejections atomic.Int64

	// Libraries and Functions count the loaded libraries and functions, so that FUNCTION STATS can
	// report them while a script holds the lock.
	Libraries, Functions atomic.Int64
}
