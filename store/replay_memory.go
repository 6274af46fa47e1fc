package store

import (
	"sync"
	"sync/atomic"

	"github.com/quorate/quorate/internal/headroom"
)

// At a restart, each shard passes through every size that it has had since its snapshot. Shards replay
// their logs in the order of time (replay_order.go), but load their snapshots at once. Memory that one
// has freed and another has taken, as in resharding, may then be needed twice. A shard that has shrunk
// therefore takes a snapshot early.
//
// Charging each shard for its peak would also cover a crash before that snapshot is complete, but a
// full node would then keep refusing writes after a deletion.

// shardsInMemory counts the shards of this process.
var shardsInMemory atomic.Int64

// replayMemory tracks the sizes of a shard in bytes. It is safe for concurrent use.
type replayMemory struct {
	mu                              sync.Mutex
	now, sinceSaved, sinceAttempted int64 // The last two are maxima.
}

// note records the current size, which is 0 only if the shard is closed.
func (r *replayMemory) note(size int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	shardsInMemory.Add(min(size, 1) - min(r.now, 1))
	r.now, r.sinceSaved, r.sinceAttempted = size, max(r.sinceSaved, size), max(r.sinceAttempted, size)
}

// attempt precedes a snapshot. The caller calls saved if that succeeds.
func (r *replayMemory) attempt() (saved func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.sinceAttempted = r.now
	return func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.sinceSaved = r.sinceAttempted
	}
}

// excessive reports whether a restart would need more than this shard's part of the free memory.
func (r *replayMemory) excessive() bool {
	r.mu.Lock()
	freed, shards := r.sinceSaved-r.now, shardsInMemory.Load()
	r.mu.Unlock()
	return shards > 1 && freed > headroom.Asking && freed > headroom.Left()/2/shards
}
