package store

import (
	"errors"
	"slices"
	"time"
)

// An entry that too few others have room for waits in the leader's log until they do, however long that takes, as they still answer
// heartbeats. Its clients get an uncertain outcome after a while; when the entry is committed at last this
// replica applies it as the others do, without answering. Until then nothing else can be proposed, so all that comes is refused.

// answerStuck is how long an entry may wait for room on the disks of others before its clients are answered.
const answerStuck = 3 * time.Second

// errLeft is what commit returns for an entry whose clients were answered before.
var errLeft = errors.New("the clients were told that the outcome is unknown")

// Limit gives the leader of a group what the disks of a majority of its voters have room for. It is to be called again and again:
// this is also when clients of an entry are answered for which there is no room.
func (g *Group) Limit(s Shortage) {
	g.sizeEstimate.majority.Store(int32(s))
	if s != Enough {
		g.leaveStuck(answerStuck)
	}
}

// leaveStuck answers the clients of all unapplied entries if the oldest has been in flight for so
// long, and refuses the requests that wait behind them.
func (g *Group) leaveStuck(after time.Duration) {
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

// refuse answers all that wait.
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
