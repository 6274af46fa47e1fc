package lending

import (
	"math/rand/v2"
	"sync"
	"time"
)

// This file keeps a node's transactions from flooding the shards.
//
// A shard rejects transactions during a slot handover and under the lock on all keys. Each retry may
// lock and unlock keys in the other shards, so many clients would flood the shards that must drain. The
// rejected transactions of a node therefore share one rate of retries, until one of them gets through.
//
// They cannot queue at the shard instead, because it waits for the keys that they hold elsewhere.

// longestRejectedPause bounds the delay of a transaction that no other one wakes.
const longestRejectedPause = time.Second

// rejected paces those transactions. It is safe for concurrent use, and its zero value is ready.
type rejected struct {
	mu      sync.Mutex
	count   int           // The transactions between enter and leave.
	resumed chan struct{} // Closed by leave. It may be nil.
}

// enter counts a transaction at its first rejection.
func (r *rejected) enter() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.count++
}

// pause delays a retry in proportion to the number of other rejected transactions.
func (r *rejected) pause(stop <-chan struct{}) {
	r.mu.Lock()
	if r.resumed == nil {
		r.resumed = make(chan struct{})
	}
	resumed, longest := r.resumed, min(time.Duration(r.count-1)*retryAfter, longestRejectedPause)
	r.mu.Unlock()
	select {
	case <-time.After(rand.N(longest + 1)):
	case <-resumed:
	case <-stop:
	}
}

// leave undoes enter, and ends the pauses of the others.
func (r *rejected) leave() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.count--; r.resumed != nil {
		close(r.resumed)
		r.resumed = nil
	}
}

const (
	// maxRunningBatches limits the batches of one node that hold or request key locks. More would add no
	// throughput, but they would outrun the write-backs, and a closed gate could not drain in time.
	maxRunningBatches = 256
	// batchCountsFor ends the share of a batch that is stuck, so that it does not stop other shards.
	batchCountsFor = time.Second
)

// admit waits until another batch may run. done must follow.
func (l *Coordinator) admit() (done func()) {
	l.running <- struct{}{}
	expiry := time.AfterFunc(batchCountsFor, func() { <-l.running })
	return func() {
		if expiry.Stop() {
			<-l.running
		}
	}
}
