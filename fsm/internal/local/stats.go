package local

import "sync/atomic"

// Stats are counters of this process, not part of the replicated state.
type Stats struct {
	Hits, Misses, Expired, ExpiredFields, Evicted, Changes, Panics atomic.Int64

	// LoggedHits and LoggedMisses are the part of Hits and Misses from log entries and cross-shard
	// commands. Other replicas may count the same lookups, so they must not be added across replicas.
	LoggedHits, LoggedMisses atomic.Int64

	// LazyFreed counts the values that UNLINK and the ASYNC forms of FLUSHALL and
	// FLUSHDB have left to be freed later, as far as Redis would free them in the
	// background. The collector frees those of DEL no earlier.
	LazyFreed atomic.Int64

	// Libraries and Functions are how many there are: FUNCTION STATS returns it
	// also while a script holds the lock.
	Libraries, Functions atomic.Int64
}
