package eviction

import (
	"maps"
	"sync"
	"sync/atomic"
	"time"
)

// admission makes a shard's commands wait for eviction while a node is full, that is, above the
// maxmemory that its shards share. That may be this node, or another one that has a replica of the
// shard and has asked to hold its writes (request.Full). It implements store.SharedMemory.
//
// As in Redis, a write of any size may run if the node is not full. The shard's writes in progress
// count as if they had been applied. Those of other shards do not, because one of them may hang.
type admission struct {
	node     *Gauge
	admitted atomic.Int64  // The estimated growth of the writes in progress.
	waiting  atomic.Int64  // The number of waiting writes.
	turn     chan struct{} // Held by the first of them, so that they continue in order.

	mu    sync.Mutex
	holds map[string]time.Time // When request.Full expires, by sender.
	held  atomic.Bool          // Whether holds has entries.
}

// Active implements store.SharedMemory.
func (a *admission) Active() bool { return a.node.Shared.Load() }

// Admit implements store.SharedMemory.
func (a *admission) Admit(growth int64, holdsLocks bool) {
	a.node.demand.Add(growth)
	switch {
	case holdsLocks: // Earlier writes may be waiting for those locks.
		a.node.await(func() bool { return a.isFull(0) })
	case a.waiting.Load() > 0 || a.isFull(a.admitted.Load()):
		a.waiting.Add(1)
		a.turn <- struct{}{}
		defer func() { <-a.turn }()
		a.node.await(func() bool { return a.isFull(a.admitted.Load()) })
		a.waiting.Add(-1)
	}
	a.admitted.Add(growth)
}

// Release implements store.SharedMemory.
func (a *admission) Release(growth int64) {
	a.node.demand.Add(-growth)
	if a.admitted.Add(-growth); a.waiting.Load() > 0 {
		a.node.notify()
	}
}

// Short implements store.SharedMemory. It reports whether reads should wait for eviction. They do
// not wait for a long one, during which the node may exceed its limit (allowance.go), or for one
// that has stalled.
func (a *admission) Short() bool {
	return a.node.allowance.bytes.Load() == 0 && a.node.exceeds(0, replyWait)
}

// MakeRoom implements store.SharedMemory.
func (a *admission) MakeRoom() { a.node.await(a.Short) }

// isFull reports whether a write must wait, given the growth that precedes it.
func (a *admission) isFull(growth int64) bool {
	return a.node.exceeds(a.node.allowance.bytes.Load()-growth, stuckAfter) || a.isHeld()
}

// hold records request.Full.
func (a *admission) hold(from string, full bool) {
	if !full && !a.held.Load() {
		return
	}
	defer a.node.notify()
	a.mu.Lock()
	defer a.mu.Unlock()
	if delete(a.holds, from); full {
		a.holds[from] = time.Now().Add(replyWait)
		a.held.Store(true)
	}
}

func (a *admission) isHeld() bool {
	if !a.held.Load() {
		return false
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	maps.DeleteFunc(a.holds, func(_ string, until time.Time) bool { return time.Now().After(until) })
	a.held.Store(len(a.holds) > 0)
	return len(a.holds) > 0
}
