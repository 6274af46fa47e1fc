package transport

import (
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/fsm"
)

// A batch can produce up to largeData of replies without a share of the budget in budget.go. This
// file bounds the sum of those replies over all clients, by Limits.ReplyBuffers.
//
// Replies are built under a shard's lock, where a session cannot wait. Closing the client at that
// point would hit those that read promptly. A batch therefore waits before it runs: if it may need a
// large buffer, until its estimate fits, and otherwise only while the limit is exceeded. While any
// batch waits, the janitor closes clients that hold buffers without reading.

// replyCopies is how many copies of a value may exist while a reply is assembled from several shards.
const replyCopies = 4

// replyBudget accounts for the reply buffers of all sessions. It is safe for concurrent use.
type replyBudget struct {
	limit    *atomic.Int64 // Limits.ReplyBuffers
	held     atomic.Int64  // The sum of replyBuffer.held.
	reserved atomic.Int64  // The estimates of the running batches.
	waiting  atomic.Int32  // The number of batches that wait.

	// needed is set once any batch has had more than keepOutput of arguments or replies.
	needed atomic.Bool
	// overdue is the part of reserved that belongs to stuck batches, as at an unavailable shard. It
	// is credited twice, so that any number of them soon stop holding up the other shards' clients.
	overdue atomic.Int64

	large, small sync.Mutex // The queues of waiting batches, with and without an estimate.
}

// fits reports whether a batch with an estimate of n bytes may run.
func (rb *replyBudget) fits(n, limit int64) bool {
	if n > 0 {
		n += max(0, rb.reserved.Load()-2*rb.overdue.Load())
	}
	return rb.held.Load()+n <= limit
}

// expectedReplies returns the memory to reserve for the batch, or 0 if it probably needs little.
func (b *batch) expectedReplies() int64 {
	n := int64(b.perOp) * int64(len(b.unit.Ops))
	mayRead := func(op fsm.Op) bool { return op.Tx != nil || op.Try || op.Cmd != nil && op.Cmd.Write == nil }
	switch {
	case n < keepOutput || b.unit.Waiter != nil || !slices.ContainsFunc(b.unit.Ops, mayRead):
		return 0
	case b.perOp == unitReply/firstUnit: // Nothing is known about a new session.
		n = max(n, largeData)
	}
	return replyCopies * min(n, unitReply)
}

// reserveReplies waits until the session's batch may run. settleReplies must follow the batch.
func (s *Session) reserveReplies() {
	rb, limit := &s.srv.replies, s.srv.replies.limit.Load()
	if !rb.needed.Load() {
		if s.batch.bytes > keepOutput {
			rb.needed.Store(true)
		}
		return
	}
	// A session that holds memory must continue, because others may be waiting for that memory.
	if limit == 0 || s.auth.operator || s.large.charged > 0 || s.buffer.held.Load() > 0 {
		return
	}
	n, queue := min(s.batch.expectedReplies(), limit/2), &rb.large
	if n == 0 {
		queue = &rb.small
	}
	if !rb.fits(n, limit) || n > 0 && rb.waiting.Load() > 0 {
		rb.waiting.Add(1)
		defer rb.waiting.Add(-1)
		queue.Lock()
		defer queue.Unlock()
		for !rb.fits(n, limit) && !s.stopping() {
			time.Sleep(time.Millisecond)
		}
	}
	if n > 0 {
		rb.reserved.Add(n)
		s.buffer.reserved.Store(n)
		s.buffer.reservedAt.Store(time.Now().UnixNano())
	}
}

// settleReplies replaces the batch's reservation with the buffer that its replies occupy.
func (s *Session) settleReplies() {
	r := &s.buffer
	r.hold(cap(s.out.Buf))
	if r.reserved.Load() > 0 {
		r.budget.reserved.Add(-r.reserved.Swap(0))
		r.reservedAt.Store(0)
	}
}

// relieveReplies is the janitor's part. It makes sure that waiting batches can continue.
func (s *Server) relieveReplies(now time.Time) {
	if s.replies.waiting.Load() == 0 && s.replies.overdue.Load() == 0 {
		return
	}
	late := func(since int64) bool { return since != 0 && now.Sub(time.Unix(0, since)) >= janitorEvery }
	all, limit := s.sessions.all(), s.replies.limit.Load()
	var overdue int64
	for _, c := range all {
		if late(c.buffer.reservedAt.Load()) {
			overdue += c.buffer.reserved.Load()
		}
	}
	s.replies.overdue.Store(overdue)
	if s.replies.waiting.Load() == 0 {
		return
	}
	stalled := slices.DeleteFunc(all, func(c *Session) bool {
		since := c.writing.Load()
		return since == 0 || !late(max(since, c.large.moved.Load(), c.in.queue.grown.Load()))
	})
	reason := fmt.Sprintf("the node's budget for reply buffers (%d bytes) is used up, "+
		"and this client is not reading its replies", limit)
	s.dropLargest(stalled, limit/2, overOutput, reason, func(c *Session) int64 { return c.buffer.held.Load() })
}
