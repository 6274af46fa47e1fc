package forward

import (
	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/dispatch"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots"
)

// A connection's commands on one key take effect in the order in which they were sent. To keep that
// order, a pipeline is cut into segments, and a segment starts when the one before it is complete:
//
//   - An operation with keys in several shards, or about all keys, is a segment of its own. The
//     exception is consecutive cross-shard scripts (scripts_batch.go).
//   - Commands that name all their keys may share a segment across shards. The shards run their
//     parts in parallel, because most of a command's time is spent waiting for the commit.
//   - A script may use any key, so it shares a segment only with operations of its own shard. It
//     must run again if it needs a key of another shard, or is not cached in this one. The shard
//     then skips the operations after it (fsm.Order). Many scripts that alternate between shards
//     run like cross-shard scripts instead.
//
// With quorate-pipeline-order strict, no segment spans shards, so different keys keep their order
// too. Committing a pipeline as one cross-shard transaction would also do that, but it changes what
// blocked clients get and what happens when memory is full.

// runSegment runs the first segment of u, a batch of one connection's pipelined commands. do
// sends operations to one shard, for example with Group.Do.
func (s *Shards) runSegment(u *fsm.Unit, do func(*Group, *fsm.Unit) error) error {
	m, order, mark, length := s.fw.n.Map(), u.Order, len(u.Reply.Buf), len(u.Ops)
	if m.Level.Has(rules.OrderedUnits) {
		u.Order = fsm.StopOnRetry
		defer func() { u.Order = order }()
	}
	u.ClearResults()
	var buf [16]uint32
	var shards []uint32
	if m.Sharded() {
		shards = s.segment(m, u, buf[:0])
		if length = len(shards); length < len(u.Ops) {
			// Consecutive cross-shard scripts run together, so that they share their commits.
			if n := s.batchLength(m, u, 0); n > 1 {
				u.Window = widened(u.Window)
				return s.runBatch(u, 0, n)
			}
		}
	}
	u.Window = widened(u.Window)
	return u.RunFirst(length, func(u *fsm.Unit) (err error) {
		if shards != nil {
			err = s.onceAt(u, shards, do)
		} else {
			err = s.unsharded(u, do)
		}
		if err == nil {
			s.completeSegment(m, u, mark, do)
		}
		return err
	})
}

// largestWindow is the largest value of Unit.Window, which limits the length of a segment. After a
// retry has cut a segment short, the window shrinks to the number of operations that ran. It doubles
// with each further segment, and is lifted (0) above this value. Skipped operations are logged again,
// so without a window a pipeline of n scripts that all run twice would log n² of them.
const largestWindow = 1024

// widened returns the window for the segment after one that was not cut short.
func widened(window int) int {
	if 2*window > largestWindow {
		return 0
	}
	return 2 * window
}

// segment appends to shards the groupNumber of each operation in the batch's first segment. An
// operation "reaches" if it may use keys that it does not name, as a script does.
func (s *Shards) segment(m *slots.Map, u *fsm.Unit, shards []uint32) []uint32 {
	ops := u.Ops
	if u.Window > 0 {
		ops = ops[:min(len(ops), u.Window)]
	}
	oneShard := s.fw.opt.Strict != nil && s.fw.opt.Strict()
	first, mixed := anywhere, false
	for i := range ops {
		op := &ops[i]
		reaches := op.Reaches()
		if reaches {
			s.patterns.predict(m, op) // Adds the undeclared keys that it will probably need.
			oneShard = true
		}
		at := s.groupNumber(m, op)
		alone := at == several || isBroadcast(op) || wrappedBroadcast(op) != nil
		if first == anywhere {
			first = at
		}
		if mixed = mixed || at != anywhere && at != first; i > 0 && (alone || mixed && oneShard) {
			break
		}
		if shards = append(shards, at); reaches {
			// A transaction cannot be retried after NOSCRIPT, so all shards get its scripts first.
			(&allGroups{s: s, u: u}).shareTxScripts(op)
		}
		if alone || reaches && !stopsBehind(u, op) {
			break
		}
	}
	return shards
}

// stopsBehind reports whether the shard skips all operations after op if op must run again. That is
// true of an operation that may write, because all replicas run it. A read runs on one replica
// only, so it can stop a batch only if that has no writes.
func stopsBehind(u *fsm.Unit, op *fsm.Op) bool {
	return u.Order == fsm.StopOnRetry && (op.StopsUnit() || !u.Writes())
}

// completeSegment retries the operations of a segment that have not run. It was sent by the slot map m,
// and its replies begin at mark.
func (s *Shards) completeSegment(m *slots.Map, u *fsm.Unit, mark int, do func(*Group, *fsm.Unit) error) {
	i := u.FirstRetryable()
	// Missing counts the bytes that reads have left out because their replies were too large. The
	// session then reserves memory for them and repeats the whole batch, so a retry is pointless.
	if i < 0 || u.Missing > 0 || s.retryAsBatch(m, u, mark, i) {
		return
	}
	target := (&allGroups{s: s, u: u}).target(m, do)
	if s.fw.opt.Strict == nil || !s.fw.opt.Strict() {
		target.Resend = func(i int, replies [][]byte) bool { return s.resend(u, i, replies, do) }
	}
	if dispatch.Complete(u, mark, target) {
		u.Window = len(u.Attempted())
	}
}

// resend implements dispatch.Target.Resend. After a slot has left a shard, that shard skips the
// rest of its operations in the segment, while the other shards run theirs. resend sends the
// skipped ones again together, because retrying each alone would cost it a commit.
//
// replies holds those of the operations from index from on. resend replaces the ones that it has got,
// and returns false if there were fewer than two operations to send.
func (s *Shards) resend(u *fsm.Unit, from int, replies [][]byte, do func(*Group, *fsm.Unit) error) bool {
	m := s.fw.n.Map()
	var indexes []int
	var shards []uint32
	for i := from; i < len(u.Attempted()); i++ {
		op := &u.Ops[i]
		if !op.Result.Retryable() {
			continue
		}
		at, blocks := s.groupNumber(m, op), u.Waiter != nil && i == len(u.Ops)-1
		if op.Result.Status != fsm.Skipped || op.Reaches() || op.Watch != nil || at == several || blocks {
			break // It needs its own retries, and later operations must not overtake it.
		}
		indexes, shards = append(indexes, i), append(shards, at)
	}
	if len(indexes) < 2 {
		return false
	}
	part := u.Split(indexes)
	part.Reply = portionReply(u.Reply)
	if err := s.divide(part, shards, part.Writes(), do); err != nil {
		part.Rewind(fsm.ReplyMark{})
		part.Fail(part.Ops, s.fw.opt.Refusal(err))
	}
	u.Absorb(part)
	for j, reply := range part.Replies(0) {
		u.Ops[indexes[j]], replies[indexes[j]-from] = part.Ops[j], reply
	}
	return true
}
