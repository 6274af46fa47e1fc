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
//
// Reads that are not known to be large could still be, so they reserve the worst case. If that does
// not fit, simple ones are first run as a probe that omits large strings, and wait only if they must.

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

// isFirst reports whether nothing is known about the session's replies yet.
func (b *batch) isFirst() bool { return b.perOp == unitReply/firstUnit }

// expectedReplies returns the memory to reserve for the batch, or 0 if it probably needs little.
func (b *batch) expectedReplies() int64 {
	n := int64(b.perOp) * int64(len(b.unit.Ops))
	mayRead := func(op fsm.Op) bool { return op.Tx != nil || op.Try || op.Cmd != nil && op.Cmd.Write == nil }
	switch {
	case n < keepOutput || b.unit.Waiter != nil || !slices.ContainsFunc(b.unit.Ops, mayRead):
		return 0
	case b.isFirst():
		n = max(n, largeData)
	}
	return replyCopies * min(n, unitReply)
}

// canProbe reports whether the batch can be repeated, and reads no value from another shard.
func (b *batch) canProbe() bool {
	return !b.unit.Scripts() && !slices.ContainsFunc(b.unit.Ops, func(op fsm.Op) bool {
		if op.Cmd == nil {
			return op.Tx != nil
		}
		var buf [2]int
		keys, _ := op.Cmd.AppendKeys(buf[:0], op.Args)
		return len(keys) != 1
	})
}

// reserveReplies waits until the session's batch may run, and reports whether it runs as a probe.
// settleReplies must follow the batch.
func (s *Session) reserveReplies() (probe bool) {
	b, rb := &s.batch, &s.srv.replies
	if !rb.needed.Load() {
		if b.bytes > keepOutput {
			rb.needed.Store(true)
		}
		return false
	}
	// A session that holds memory must continue, because others may be waiting for that memory.
	limit := rb.limit.Load()
	if limit == 0 || s.auth.operator || s.large.charged > 0 || s.buffer.held.Load() > 0 {
		return false
	}
	n := min(b.expectedReplies(), limit/2)
	if b.unit.Measure > 0 && (n == 0 || b.isFirst()) {
		if worst := max(n, replyCopies*largeData); rb.waiting.Load() == 0 && rb.fits(worst, limit) {
			n = worst
		} else if probe = b.canProbe(); probe {
			n, b.unit.Measure = 0, keepOutput
		}
	}
	if n = min(n, limit/2); !rb.fits(n, limit) || n > 0 && rb.waiting.Load() > 0 {
		queue := &rb.large
		if n == 0 {
			queue = &rb.small
		}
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
	return probe
}

// discardProbe drops the incomplete replies after mark, and makes their size the batch's estimate.
func (s *Session) discardProbe(mark int) {
	b := &s.batch
	b.perOp = max(len(s.out.Buf)-mark+b.unit.Missing, keepOutput+1)
	b.unit.Measure, b.unit.Missing, b.unit.Ran = largeData, 0, 0
	s.out.Buf, s.out.Errors = append(make([]byte, 0, mark), s.out.Buf[:mark]...), 0
	s.buffer.hold(mark)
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
	limit := s.replies.limit.Load()
	crowded := s.replies.waiting.Load() > 0 || s.replies.held.Load() > limit
	if !crowded && s.replies.overdue.Load() == 0 {
		return
	}
	late := func(since int64) bool { return since != 0 && now.Sub(time.Unix(0, since)) >= janitorEvery }
	all := s.sessions.all()
	var overdue int64
	for _, c := range all {
		if late(c.buffer.reservedAt.Load()) {
			overdue += c.buffer.reserved.Load()
		}
	}
	s.replies.overdue.Store(overdue)
	if !crowded {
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
