package fsm

import (
	"cmp"
	"slices"
)

// A batch (Unit) holds consecutive operations of one client. They may belong to different shards,
// and some may need another attempt, for example because their slot has moved or a script has used
// a key of another shard. The client must still get exactly one reply for each.
//
// This file splits batches and joins the answers of their parts (unit_answer.go). TestPartFields
// checks that it accounts for each field of Unit.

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

// Split returns a Part with copies of the operations at the given indexes, which must be ascending.
// The part that has the last operation also gets the Waiter.
func (u *Unit) Split(indexes []int) *Unit {
	p := u.Part(make([]Op, len(indexes))...)
	for j, i := range indexes {
		if p.Ops[j] = u.Ops[i]; i == len(u.Ops)-1 {
			p.Waiter = u.Waiter
		}
	}
	p.indexes = indexes
	p.ClearResults()
	return p
}

// Join answers the batch with the answers of its parts, which are from Split and have each
// operation once.
//
// A part may have ended early. The batch then ends before the first operation that was not reached,
// and the later replies are dropped. If a later operation has written or blocked, that is not
// possible, so those that were not reached get the status Skipped.
func (u *Unit) Join(parts []*Unit) {
	u.ClearResults()
	replies := make([][]byte, len(u.Ops))
	for _, p := range parts {
		u.Absorb(p)
		u.Reply.Errors += p.Reply.Errors
		for j, reply := range p.Replies(0) {
			replies[p.indexes[j]] = reply
		}
		for j, i := range p.indexes {
			if u.Ops[i] = p.Ops[j]; i == len(u.Ops)-1 {
				u.Waiter = p.Waiter
			}
		}
	}
	n := slices.IndexFunc(u.Ops, func(op Op) bool { return op.Result.Status == NotReached })
	if n < 0 || !u.CanEndAfter(n) {
		n = len(u.Ops)
	}
	for i, reply := range replies {
		switch {
		case i >= n:
			u.uncount(i, reply)
		case u.Ops[i].Result.Status == NotReached:
			Skip(u.Ops[i:i+1], u.Reply)
		default:
			u.Relay(i, reply)
		}
	}
	u.EndAt(n)
}

// RunFirst passes the batch to run with only its first n operations. Callers use it if the rest
// needs other handling, such as another shard or region. The rest gets the status NotReached. Waiter
// is withheld from run, because it belongs to the last operation, which may block.
func (u *Unit) RunFirst(n int, run func(*Unit) error) error {
	if u.ClearResults(); n == len(u.Ops) {
		return run(u)
	}
	ops, waiter := u.Ops, u.Waiter
	u.Ops, u.Waiter = ops[:n:n], nil
	err := run(u)
	n = len(u.Attempted())
	if u.Ops, u.Waiter = ops, waiter; err == nil {
		u.EndAt(n)
	}
	return err
}
