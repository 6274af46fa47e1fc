package forward

import (
	"slices"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots"
)

// A connection's commands on one key take effect in the order in which they were sent. To keep that
// order, a pipeline is cut into segments, and a segment starts when the one before it is complete:
//
//   - A step with keys in several shards, or about all keys, is a segment of its own. The
//     exception is consecutive cross-shard scripts (scripts_batch.go).
//   - Commands that name all their keys may share a segment across shards. The shards run their
//     parts in parallel, because most of a command's time is spent waiting for the commit.
//   - A script may use any key, so it shares a segment only with steps of its own shard. If it must
//     run again, that shard skips the steps behind it (fsm.Order). Many scripts that alternate
//     between shards run like cross-shard scripts instead.
//
// With quorate-pipeline-order strict, no segment spans shards, so different keys keep their order
// too. Committing a pipeline as one cross-shard transaction would also do that, but it changes what
// blocked clients get and what happens when memory is full.

// runSegment runs the first segment of a unit, and sets Unit.Ran if steps are left.
func (s *Shards) runSegment(u *fsm.Unit, do func(*Group, *fsm.Unit) error) (err error) {
	m, ops, waiter, order := s.fw.n.Map(), u.Ops, u.Waiter, u.Order
	if m.Level.Has(rules.OrderedUnits) {
		u.Order = fsm.StopOnRetry
	}
	mark, failed, length := len(u.Reply.Buf), u.Reply.Errors, len(ops)
	u.Ran = 0
	if m.Sharded() {
		var buf [16]uint32
		places := s.segment(m, u, buf[:0])
		if len(places) < len(ops) {
			if n := s.batchLength(m, u, 0); n > 1 {
				u.Order = order
				u.Window = widened(u.Window)
				return s.runBatch(u, 0, n)
			}
		}
		if length = len(places); length < len(ops) {
			u.Ops, u.Waiter = ops[:length:length], nil
		}
		err = s.onceAt(u, places, do)
	} else {
		err = s.unsharded(u, do)
	}
	u.Window = widened(u.Window)
	if err == nil && u.Reply.Errors > failed && u.Missing == 0 {
		s.follow(m, u, mark, do)
	}
	if u.Order = order; length < len(ops) {
		u.Ops, u.Waiter = ops, waiter
		if u.Ran == 0 {
			u.Ran = length
		}
	}
	return err
}

// largestWindow is the size above which Unit.Window no longer limits a segment. Skipped steps are
// logged again, so without a window a pipeline of n scripts that all run twice would log n² of them.
const largestWindow = 1024

// widened returns the window for the segment after one that was not cut short.
func widened(window int) int {
	if 2*window > largestWindow {
		return 0
	}
	return 2 * window
}

// segment appends to places the groups of the steps in the unit's first segment.
func (s *Shards) segment(m *slots.Map, u *fsm.Unit, places []uint32) []uint32 {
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
			s.patterns.foresee(m, op)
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
		if places = append(places, at); reaches {
			s.bringToTx(op)
		}
		if alone || reaches && !stopsBehind(u, op) {
			break
		}
	}
	return places
}

// stopsBehind reports whether the shard runs nothing behind op if op must run again. A read runs on
// one replica only, so it can stop nothing but other reads.
func stopsBehind(u *fsm.Unit, op *fsm.Op) bool {
	return u.Order == fsm.StopOnRetry && (op.StopsUnit() || !u.Writes())
}

// follow runs those steps of a segment again that met a migrating slot, or whose script needs more
// than its shard has. The segment was sent by the slot map m, and its replies are behind mark.
func (s *Shards) follow(m *slots.Map, u *fsm.Unit, mark int, do func(*Group, *fsm.Unit) error) {
	if !slices.ContainsFunc(resp.Split(u.Reply.Buf[mark:]), fsm.RunsAgain) {
		return
	}
	replies := resp.Split(slices.Clone(u.Reply.Buf[mark:]))
	u.Reply.Buf = u.Reply.Buf[:mark]
	for i, reply := range replies {
		if i >= len(u.Ops) || !fsm.RunsAgain(reply) {
			u.Reply.Raw(reply)
			continue
		}
		u.Reply.Errors--
		if s.retryAsBatch(m, u, i, replies[i:]) {
			return
		}
		if fsm.HasStrayed(reply) {
			s.again(m, u, i, do)
		} else {
			s.scriptAgain(m, u, i, reply)
		}
		if i+1 < len(u.Ops) && u.EndsAfter(i, replies[i+1:]) {
			u.Window = i + 1
			return
		}
	}
}

// again runs one step of a unit until its slots have arrived somewhere. It was last sent by the slot
// map m.
func (s *Shards) again(m *slots.Map, u *fsm.Unit, i int, do func(*Group, *fsm.Unit) error) {
	one := fsm.Unit{Ops: u.Ops[i : i+1 : i+1], Client: u.Client, ReadOnly: u.ReadOnly, Flushed: u.Flushed, Abandoned: u.Abandoned}
	waiter := u.Waiter
	if i < len(u.Ops)-1 {
		waiter = nil
	}
	for deadline := time.Now().Add(retryLimit); ; {
		s.awaitMap(m)
		if one.Waiter = nil; waiter != nil {
			one.Waiter = waiter.Again()
		}
		one.Reply, m = u.Reply.Derive(), s.fw.n.Map()
		s.bringToTx(&one.Ops[0])
		if err := s.once(&one, do); err != nil {
			one.Reply.Error(s.fw.opt.Refusal(err))
		}
		if !fsm.HasStrayed(one.Reply.Buf) || time.Now().After(deadline) {
			break
		}
	}
	if waiter != nil {
		u.Waiter = one.Waiter
	}
	if r := one.Reply.Buf; fsm.RunsAgain(r) && !fsm.HasStrayed(r) {
		s.scriptAgain(m, u, i, r)
		return
	}
	u.Reply.Errors += one.Reply.Errors
	u.Reply.Raw(one.Reply.Buf)
	if one.Index > 0 {
		u.Index = one.Index
	}
}
