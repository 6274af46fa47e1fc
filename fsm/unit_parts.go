package fsm

import "cmp"

// A batch (Unit) holds consecutive operations of one client. They may belong to different shards,
// and some may need another attempt, for example because their slot has moved or a script has used
// a key of another shard. The client must still get exactly one reply for each.
//
// This file splits batches and discards the replies of failed attempts. TestPartFields checks that
// it accounts for each field of Unit.

// Part returns a batch of the same client with its own replies. It uses ops without copying them.
// Several parts may run concurrently.
func (u *Unit) Part(ops ...Op) *Unit {
	p := &Unit{
		Ops: ops, Reply: u.Reply.Derive(),
		Client: u.Client, ReadOnly: u.ReadOnly, Nearby: u.Nearby, Order: u.Order, Held: u.Held, Seed: u.Seed,
		Abandoned: u.Abandoned, Withdrawn: u.Withdrawn, Budget: u.Budget, AnswerQuery: u.AnswerQuery,
	}
	p.Flushed = &p.flushed
	return p
}

// Absorb records what a part has done, except for its replies: its log index, the bytes that its
// reads have omitted (Unit.Measure), and whether it has run FLUSHALL.
func (u *Unit) Absorb(part *Unit) {
	u.Index = cmp.Or(part.Index, u.Index)
	u.Missing += part.Missing
	if part.flushed && u.Flushed != nil {
		*u.Flushed = true
	}
}

// RunFirst passes the batch to run with only its first n operations. Callers use it if the rest
// needs other handling, such as another shard or region. If any are left, it sets Ran to the number
// that have run, so that the batch's owner submits the rest again. Waiter is withheld from run,
// because it belongs to the last operation, which may block.
func (u *Unit) RunFirst(n int, run func(*Unit) error) error {
	if n == len(u.Ops) {
		return run(u)
	}
	ops, waiter := u.Ops, u.Waiter
	u.Ops, u.Waiter, u.Ran = ops[:n:n], nil, 0
	err := run(u)
	if u.Ops, u.Waiter = ops, waiter; err == nil {
		u.Ran = cmp.Or(u.Ran, n)
	}
	return err
}

// Attempted returns the operations that the last run has reached.
func (u *Unit) Attempted() []Op {
	if u.Ran > 0 {
		return u.Ops[:u.Ran]
	}
	return u.Ops
}

// Fail answers ops, which belong to the batch, with a final error. An operation whose reply was
// fixed in advance (Op.Raw) gets that reply instead.
func (u *Unit) Fail(ops []Op, text string) {
	for i := range ops {
		if ops[i].Result = (Result{}); ops[i].Raw != nil {
			u.Reply.Raw(ops[i].Raw)
		} else {
			u.Reply.Error(text)
		}
	}
}

// ClearResults resets all results. Call it before an attempt, because some paths reply to an
// operation without running it, and would leave its old result.
func (u *Unit) ClearResults() {
	for i := range u.Ops {
		u.Ops[i].Result = Result{}
	}
}

// ReplyMark is a position in the replies of a batch.
type ReplyMark struct{ length, errors int }

// Mark returns the position for a later Rewind.
func (u *Unit) Mark() ReplyMark { return ReplyMark{len(u.Reply.Buf), u.Reply.Errors} }

// Rewind withdraws the replies and results of an attempt that began at mark and had no effect.
func (u *Unit) Rewind(mark ReplyMark) {
	u.Reply.Rewind(mark.length, mark.errors)
	u.Ran, u.Missing = 0, 0
	u.ClearResults()
}

// MarkReported records that the reads of the last run have counted their hits and misses, and sent their
// events. If their replies are dropped and they run again, they do neither. Scripts are exempt, because
// another run may publish other messages.
func (u *Unit) MarkReported() {
	// A run that has omitted values (see Unit.Measure) has not reported anything.
	if u.Missing == 0 {
		markReported(u.Attempted())
	}
}

func markReported(ops []Op) {
	for i := range ops {
		if op := &ops[i]; !op.Result.Retryable() && !op.Writes() && !op.ReadsByScript() {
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
