package transport

import (
	"fmt"
	"slices"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/budget"
	"github.com/quorate/quorate/internal/monotonic"
)

// Replies stay in memory until their clients read them, so many slow clients could exhaust it.
// Limits.ReplyBuffers therefore bounds the replies of all clients. Each session has a meter, which
// counts its part of that budget. The state machine charges it for every large reply that it
// produces. The session itself charges the others, such as those from another node. If a reply does
// not fit:
//
//   - A batch that can be repeated drops its replies, waits for its turn and runs again.
//   - Any other reply would be lost, so it may exceed the budget up to a ceiling (budget.Final).
//     Beyond that, it is replaced with an error. The client is closed if that is impossible:
//     a connection command has produced the reply, or a copy of it has failed (resp.Writer.Full).
//
// Meanwhile the janitor, a periodic check of all sessions, closes the clients that hold memory
// without reading.

// repeatable reports whether running the batch twice has the same effect as running it once.
func (b *batch) repeatable() bool {
	if b.unit.Waiter != nil || b.logged || b.triedScripts || b.readOnlyScripts {
		return false
	}
	isTx := func(op fsm.Op) bool { return op.Tx != nil }
	return !b.unit.ReadOnly || !b.unit.Scripts() && !slices.ContainsFunc(b.unit.Ops, isTx)
}

// runMetered passes the batch to its shard, and charges the replies, which begin at mark.
func (s *Session) runMetered(mark int) error {
	r, u := &s.out.buffer, &s.batch.unit
	// A session that holds memory must not wait, because others may be waiting for that memory.
	canWait := mark <= keepOutput() && s.out.large.charged == 0 && !s.auth.operator
	// Granted refuses nothing. It applies to an operator, and to a repeatable batch that has
	// already reserved its memory in the budget for large replies (large_replies.go).
	policy := budget.Final
	if repeatable := s.batch.repeatable(); s.auth.operator || repeatable && s.out.large.charged > 0 {
		policy = budget.Granted
	} else if repeatable && canWait {
		policy = budget.Repeatable
	}
	// After large replies, first wait until as much memory is free again. That slows down a client
	// that keeps sending such batches, before one of its replies has to be refused.
	if canWait && r.lastBatch > keepOutput() && r.meter.Held() == 0 {
		r.meter.Await(r.lastBatch, s.stopping)
	}
	for {
		r.meter.SetPolicy(policy)
		s.reauthorizeBatch()
		err := s.doUnit()
		if s.out.attached.value != nil {
			s.out.attached.settle(&s.out.Writer, mark, err)
		}
		r.lastBatch = max(len(s.out.Buf)-mark, r.meter.Wanted())
		if err != nil || policy != budget.Repeatable || r.meter.Wanted() == 0 && r.covers(&s.out.Writer, policy) {
			if err == nil && !s.out.Full && !s.out.exempt && !r.covers(&s.out.Writer, policy) {
				u.DropLongReplies(mark)
			}
			s.out.charge(policy)
			return err
		}
		if u.MarkReported(); len(u.Attempted()) < len(u.Ops) { // The refusal may have ended the batch early.
			r.lastBatch = max(r.lastBatch, largeData())
		}
		s.out.Buf, s.out.Errors = append(make([]byte, 0, mark), s.out.Buf[:mark]...), 0
		if policy = budget.Granted; !r.meter.Await(r.lastBatch, s.stopping) {
			policy = budget.Final
		}
	}
}

// overReplyBudget returns the reason for closing a client.
func overReplyBudget(buffers *budget.Budget, detail string) string {
	return fmt.Sprintf("the node's budget for reply buffers (%d bytes) is used up, and %s",
		buffers.Effective(), detail)
}

// relieveReplies is the janitor's part. Of the sessions that are writing, it closes the stalled ones
// if they hold the whole budget, or half of it while other sessions need memory.
func (s *Server) relieveReplies(now time.Time, writing []*Session) {
	limit := s.replies.Effective()
	if limit == 0 {
		return
	}
	stalled := slices.DeleteFunc(writing, func(c *Session) bool {
		since := c.out.queue.writing.Load()
		moved := max(since, c.in.queue.grown.Load())
		return since == 0 || now.Sub(monotonic.Time(moved)) < janitorEvery
	})
	held := func(c *Session) int64 {
		return max(c.out.buffer.meter.Held(), min(c.out.queue.unsent.Load(), int64(keepOutput())))
	}
	var sum int64
	for _, c := range stalled {
		sum += held(c)
	}
	if sum > limit || sum > limit/2 && (s.replies.Waiting() > 0 || s.replies.Used() > limit) {
		reason := overReplyBudget(&s.replies, "this client is not reading its replies")
		s.dropLargest(stalled, limit/8, overOutput, reason, held)
	}
}
