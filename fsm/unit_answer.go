package fsm

import (
	"bytes"
	"iter"
)

// A batch has one answer: unless it has failed as a whole, each operation has a status (Op.Result)
// and a part of the reply buffer. This file records and reads that answer. It maintains these
// invariants:
//
//   - The operations with the status NotReached are the last ones. The first is always reached.
//   - The replies of the others are consecutive, and end with the buffer. Only a command that has
//     blocked has an empty one.
//   - Unit.Ran and Unit.Missing agree with the statuses. Only EndAt, NeedMemory and ClearResults
//     should change them.
//
// An operation records where its reply begins, and that reply ends where the next one begins. The
// alternative was to record lengths. But many layers answer a single operation, or rewrite the last
// reply, and each would then have to correct its length.

// BeginReply records that the reply of operation i begins at the end of the buffer. That is not
// necessary for the first operation.
func (u *Unit) BeginReply(i int) { u.Ops[i].replyAt = len(u.Reply.Buf) }

// Replies iterates over the indexes and replies of the operations that the last run has reached.
// The first reply begins at mark.
func (u *Unit) Replies(mark int) iter.Seq2[int, []byte] {
	return func(yield func(int, []byte) bool) {
		buf, ops := u.Reply.Buf, u.Attempted()
		from := min(mark, len(buf))
		if len(ops) > 1 && ops[1].replyAt == 0 {
			inferExtents(ops, buf, from)
		}
		for i := range ops {
			end := len(buf)
			if i+1 < len(ops) { // The offset may refer to replies that were discarded.
				end = min(max(ops[i+1].replyAt, from), end)
			}
			if !yield(i, buf[from:end:end]) {
				return
			}
			from = end
		}
	}
}

// Withdraw removes the replies from operation i on, and returns copies of them. The first reply of
// the batch begins at mark. The caller must answer those operations again, or call EndAt.
func (u *Unit) Withdraw(mark, i int) (replies [][]byte) {
	end := len(u.Reply.Buf)
	for j, reply := range u.Replies(mark) {
		if j >= i {
			replies, end = append(replies, bytes.Clone(reply)), end-len(reply)
			u.uncount(j, reply)
		}
	}
	u.Reply.Buf = u.Reply.Buf[:end]
	return replies
}

// uncount removes the reply of operation i from the count of errors. A reply that was known in
// advance (Op.Raw) was not counted.
func (u *Unit) uncount(i int, reply []byte) {
	if len(reply) > 0 && reply[0] == '-' && u.Ops[i].Raw == nil {
		u.Reply.Errors = max(u.Reply.Errors-1, 0)
	}
}

// EndAt records that only the first n operations have been answered, so that the batch's owner
// submits the rest again. n must be positive, unless the batch is empty.
func (u *Unit) EndAt(n int) {
	for i := n; i < len(u.Ops); i++ {
		u.Ops[i].Result = Result{Status: NotReached}
	}
	if u.Ran = n; n == len(u.Ops) {
		u.Ran = 0
	}
}

// Attempted returns the operations that the last run has reached.
func (u *Unit) Attempted() []Op {
	if u.Ran > 0 {
		return u.Ops[:u.Ran]
	}
	return u.Ops
}

// NeedMemory records that the reads of the last run have omitted n more bytes (see Unit.Measure).
// Such a run reports no hits, misses or events, so all of its operations must run again.
func (u *Unit) NeedMemory(n int) {
	if u.Missing += n; u.Missing == 0 {
		return
	}
	for i := range u.Attempted() {
		if r := &u.Ops[i].Result; r.Status == Answered {
			r.Status = NeedsMemory
		}
	}
}

// Fail answers ops, which belong to the batch, with a final error. An operation whose reply was
// fixed in advance (Op.Raw) gets that reply instead.
func (u *Unit) Fail(ops []Op, text string) {
	for i := range ops {
		op := &ops[i]
		if op.Result, op.replyAt = (Result{}), len(u.Reply.Buf); op.Raw != nil {
			u.Reply.Raw(op.Raw)
		} else {
			u.Reply.Error(text)
		}
	}
}

// ClearResults resets all results. Call it before an attempt, because some paths reply to an
// operation without running it, and would leave its old result.
func (u *Unit) ClearResults() {
	for i := range u.Ops {
		u.Ops[i].Result, u.Ops[i].replyAt = Result{}, 0
	}
	u.Ran, u.Missing = 0, 0
}

// ReplyMark is a position in the replies of a batch.
type ReplyMark struct{ length, errors int }

// Mark returns the position for a later Rewind.
func (u *Unit) Mark() ReplyMark { return ReplyMark{len(u.Reply.Buf), u.Reply.Errors} }

// Rewind withdraws the replies and results of an attempt that began at mark and had no effect.
func (u *Unit) Rewind(mark ReplyMark) {
	u.Reply.Rewind(mark.length, mark.errors)
	u.ClearResults()
}

// MarkReported records that the reads of the last run have counted their hits and misses, and sent their
// events. If their replies are dropped and they run again, they do neither. Scripts are exempt, because
// another run may publish other messages.
func (u *Unit) MarkReported() { markReported(u.Attempted()) }

func markReported(ops []Op) {
	for i := range ops {
		if op := &ops[i]; !op.Result.Retryable() && op.Result.Status != NeedsMemory && !op.Writes() && !op.ReadsByScript() {
			op.reported = true
			markReported(op.Tx)
		}
	}
}

// wasReported also examines a transaction's commands, because only their flags are forwarded.
func (op *Op) wasReported() bool {
	for i := range op.Tx {
		if op.Tx[i].reported {
			return true
		}
	}
	return op.reported
}
