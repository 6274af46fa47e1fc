package store

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/headroom"
	"github.com/quorate/quorate/internal/retry"
)

// This file keeps the shards of a node that is catching up at about the same time in their logs. If
// one queue was drained and another filled while the node was away, it must not hold both at once.
// The data has fitted at every moment of the history, so a shard that has grown much waits for those
// that are at an earlier time. The earliest never waits.
//
// Waiting only when memory is short would be too late, because the earliest shard may have to grow
// before it shrinks.

const (
	// recentEntry is the age up to which an entry does not count as history.
	recentEntry = time.Second
	// replayPatience is how long a shard waits for another one that makes no progress.
	replayPatience = 5 * time.Second
	// replayLeadShare is the part of the free memory by which all shards together may run ahead.
	replayLeadShare = 16
)

// replaying has the *Group of each shard of the process, also while it opens.
var replaying sync.Map

// replayOrder is a shard's part of that ordering.
type replayOrder struct {
	time      atomic.Int64 // Of the state, in Unix milliseconds.
	stalledAt atomic.Int64 // The replayProgress at which others have stopped waiting.

	// The goroutine that applies entries owns these.
	orderedAt int64 // The size of the data when the shard last waited, or any lower size since.
	ahead     bool  // It must wait before its next entry.
}

// noteApplied follows each entry. used is the size of the shard's data, and wall is its clock.
func (o *replayOrder) noteApplied(now, used int64, wall func() int64) {
	o.time.Store(now)
	o.orderedAt = min(o.orderedAt, used)
	shards := shardsInMemory.Load()
	if grown := used - o.orderedAt; shards > 1 && grown > leastShare && grown > headroom.Working()/replayLeadShare/shards {
		o.orderedAt, o.ahead = used, wall()-now > recentEntry.Milliseconds()
	}
}

// awaitEarlierShards precedes each entry. The caller must not hold the shard's lock.
func (g *Group) awaitEarlierShards() {
	if !g.order.ahead {
		return
	}
	g.order.ahead = false
	if r := g.Participant.replica.Load(); r != nil && r.Serving() != 0 {
		return // A primary checks its memory before it logs a write.
	}
	type sample struct {
		progress int64
		since    time.Time
	}
	seen := map[*Group]sample{}
	for waits := true; waits; {
		waits = false
		for key := range replaying.Range {
			other := key.(*Group)
			if !other.precedes(g) {
				continue
			}
			waits = true
			if progress := other.replayProgress(); progress != seen[other].progress {
				seen[other] = sample{progress, time.Now()}
			} else if time.Since(seen[other].since) > replayPatience {
				other.order.stalledAt.Store(progress)
			}
		}
		waits = waits && retry.SleepOrStop(context.Background(), g.stopped, time.Millisecond)
	}
}

// precedes reports whether g is at an earlier time than later, and is expected to advance.
func (g *Group) precedes(later *Group) bool {
	if g.order.time.Load() >= later.order.time.Load() || g.replayProgress() == g.order.stalledAt.Load() {
		return false
	}
	r := g.Participant.replica.Load()
	if r == nil { // It is loading its snapshot.
		return true
	}
	committed := r.progress.committed.Load()
	return committed == 0 && !r.Leading() || !r.hasApplied(max(committed, r.lastIndex()))
}

// replayProgress returns a positive number that changes while the shard loads data or applies entries.
func (g *Group) replayProgress() int64 {
	return 1 + g.Startup.progress.done.Load() + g.Startup.logBytes.Load()
}
