package store

import (
	"errors"
	"slices"
	"time"
)

// If too few replicas have disk space for an entry, it stays uncommitted indefinitely. The leader
// does not step down, because its followers still answer heartbeats. After stuckTimeout, the
// entry's clients get ErrUncertain. If the entry is committed later, the leader applies it like a
// follower, without replies. Until then, nothing else can be proposed, so new writes are refused.

// stuckTimeout is how long clients wait for an entry for which other replicas lack disk space.
const stuckTimeout = 3 * time.Second

// errLeft is returned by commit for an entry whose clients abandonStuck has already answered.
var errLeft = errors.New("the clients were told that the outcome is unknown")

// Limit tells a leader how short of disk space a majority of its voters is. It must be called
// periodically, because it also enforces stuckTimeout.
func (g *Group) Limit(s Shortage) {
	g.sizeEstimate.majority.Store(int32(s))
	if s != Enough {
		g.abandonStuck(stuckTimeout)
	}
}

// abandonStuck answers the clients of all unapplied entries if the oldest has been in flight for
// the given time, and refuses the requests that are queued after them.
func (g *Group) abandonStuck(after time.Duration) {
	var stuck []*proposal
	g.mu.Lock()
	oldest := slices.IndexFunc(g.pending, func(b *proposal) bool { return !b.applied })
	if oldest >= 0 && time.Since(g.pending[oldest].began) >= after {
		// From here on, nothing is written to their clients' buffers.
		g.pending = slices.DeleteFunc(g.pending, func(b *proposal) bool {
			if b.left = !b.applied; b.left {
				stuck = append(stuck, b)
			}
			return b.left
		})
		g.left += len(stuck)
		g.sizeEstimate.stuck.Store(true)
	}
	g.mu.Unlock()
	for _, b := range stuck {
		g.log.Warn("too few nodes have disk space for an entry: its clients are told that the outcome is unknown, and writes are refused", "bytes", b.bytes)
		g.answer(b, ErrUncertain)
		for _, q := range b.behind {
			q.answer(ErrNoSpace)
		}
	}
	if g.sizeEstimate.stuck.Load() {
		g.queue.refuse(ErrNoSpace)
	}
}

// refuse fails all queued requests with err.
func (q *queue) refuse(err error) {
	q.mu.Lock()
	waiting := q.waiting
	q.waiting, q.bytes = nil, 0
	q.refuseOverflowLocked(err)
	q.mu.Unlock()
	for _, r := range waiting {
		r.answer(err)
	}
}
