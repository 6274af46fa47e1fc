package forward

import (
	"bytes"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/dispatch"
	"github.com/quorate/quorate/internal/knob"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots"
)

// A cross-shard script takes three commits in sequence: to lock its keys, to run in a coordinating
// shard, and to write the results back. It takes six if it first has to discover undeclared keys.
// Consecutive scripts of a pipeline therefore share these commits. Two designs were considered:
//
//  1. Wrap the scripts in one MULTI transaction. That needs no new log format, but a later script
//     could take what is due to a blocked client, one refusal would fail all scripts, and none could
//     finish until the keys of all were known.
//  2. Lock the keys of all scripts at once, and run each as its own transaction in one entry of the
//     coordinating shard (fsm.Pipeline). Such a round may stop after any script.
//
// This file implements the second. When a script lacks keys, the later ones run tentatively on its
// result and are rolled back with it. One round thus reveals the keys of all scripts, even if their
// names come from a counter, and the next round executes them.
//
// Invariants:
//
//   - A round executes a prefix of its scripts. The others leave no trace.
//   - A script is sent again only if the coordinating shard has reported that it did not run.
//   - A round stops after a script that changes a key on which a client was blocked when the batch
//     began, in any shard. That client is served before the next round.

const (
	maxBatch = 512 // scripts; other clients wait for their keys during a round

	// Single-shard scripts are batched too, once their shard has changed minSwitches times.
	minSwitches = 4

	// After maxIdleRounds without progress, package dispatch retries the first script alone. It can
	// find the keys with a dry run, or by pausing all shards.
	maxIdleRounds = 3

	// After fullRounds, a round has only a few times as many scripts as the last one executed.
	// Otherwise n scripts that each stop their round would be logged n² times.
	fullRounds, roundGrowth = 3, 4
)

// batchLength returns how many operations should run in a batch that starts at index from.
//
// A call whose known keys are in one shard needs no locks. It is included if it follows a cross-shard
// call of the same script, because its keys are then together by chance, or if the scripts alternate
// between shards so often that separate commits would take longer.
func (s *Shards) batchLength(m *slots.Map, u *fsm.Unit, from int) (n int) {
	if s.fw.opt.Pipeline == nil || !m.Level.Has(rules.ScriptBatches) || u.ReadOnly || u.Held != 0 {
		return 0
	}
	ops := u.Ops[from:min(len(u.Ops), from+knob.ScriptBatch.Of(maxBatch))]
	if u.Window > 0 {
		ops = ops[:min(len(ops), u.Window)]
	}
	switches, previous := 0, anywhere
	for i := range ops {
		op := &ops[i]
		if !scriptCalls[op.Cmd] || !op.Writes() || (&fsm.Unit{Ops: ops[i : i+1]}).Tracked() {
			break
		}
		at := s.groupNumber(m, op)
		if i > 0 && at != previous && at != anywhere && previous != anywhere && !s.fw.opt.Cluster {
			switches++
		}
		previous = at
		alike := i > 0 && bytes.Equal(op.Args[1], ops[0].Args[1])
		if switches >= minSwitches || i == n && (at == several || alike) {
			n = i + 1
		}
	}
	return n
}

// retryAsBatch starts a batch at operation i of a segment of the pipeline (segments.go), if that
// script has requested keys and its shard has skipped the later ones. The segment's replies begin
// at mark. It returns false if nothing ran.
func (s *Shards) retryAsBatch(m *slots.Map, u *fsm.Unit, mark, i int) bool {
	keys := wantedKeys(&u.Ops[i])
	if keys == nil || i+1 == len(u.Ops) {
		return false
	}
	dispatch.AddKeys(&u.Ops[i], keys)
	n := s.batchLength(m, u, i)
	if n < 2 || !u.CanEndAfter(i) {
		return false
	}
	u.Withdraw(mark, i)
	s.learn(&u.Ops[i], keys)
	if err := s.runBatch(u, i, n); err != nil {
		s.refuse(u, i, i+n, err)
	}
	return true
}

// runBatch answers at least one of the n operations that start at index from. The batch ends after
// them. If it returns an error, it has answered none.
func (s *Shards) runBatch(u *fsm.Unit, from, n int) error {
	defer s.fw.AwaitDelivery()
	// Predict keys that are named after a counter from earlier batches, which saves the round that
	// would discover them (scripts_sequences.go).
	s.sequences.guess(u.Ops[from : from+n])
	var p fsm.Pipeline
	next, end, size := from, from+n, n
	for round, idle := 1, 0; next < end; round++ {
		m, ops := s.fw.n.Map(), u.Ops[next:min(end, next+size)]
		if s.groupNumber(m, &ops[0]) != several && next > from {
			end = next // The rest may need no locks.
			break
		}
		p.Begin(u, ops)
		switch err := s.fw.opt.Pipeline(&p); {
		case err == nil:
		case next == from:
			return err
		default:
			s.refuse(u, next, end, err)
			return nil
		}
		p.Reach(splitPosition(p.Units[0].Index))
		s.sequences.learn(u.Ops[next:end], p.Units)
		ran, retry := s.collect(u, next, p.Units)
		if next, idle = next+ran, idle+1; ran > 0 {
			u.Budget.OrNew().Refill()
			if idle = 0; round >= fullRounds {
				size = roundGrowth * ran
			}
		}
		if len(retry) > 0 && (wantedKeys(&u.Ops[next]) == nil || idle >= maxIdleRounds) {
			// The next script needs something other than keys, or the rounds make no progress, so
			// it runs alone. The batch ends here, because the session may still have to complete
			// this script, for example by answering its call of PUBSUB. Unit.Window shortens the
			// next batch, whose later scripts might be logged in vain too.
			u.Window, end = max(n/2, 1), s.finishAlone(m, u, next, end, retry)
			break
		}
	}
	u.EndAt(end)
	return nil
}

// finishAlone answers operation i, which got the reply retry in a round, and returns the index of
// the next unanswered one. If no shard has its script, the calls of that script that directly follow
// it, up to end, fail together.
func (s *Shards) finishAlone(m *slots.Map, u *fsm.Unit, i, end int, retry []byte) (next int) {
	first := &u.Ops[i]
	lackedScript := first.Result.Status == fsm.NeedsScript
	dispatch.Retry(u, i, retry, (&allGroups{s: s, u: u}).target(m, (*Group).Do))
	unknown := lackedScript && first.Result.Status == fsm.NeedsScript && s.fw.n.Map() == m
	for next = i + 1; next < end && unknown; next++ {
		op := &u.Ops[next]
		if op.Cmd != first.Cmd || op.Slot < 0 || !bytes.Equal(op.Args[1], first.Args[1]) {
			break
		}
		op.Result = first.Result
		u.BeginReply(next)
		u.Reply.Relay(retry)
	}
	return next
}

// refuse answers the operations in the range [from, end) with an error, and ends the batch there.
func (s *Shards) refuse(u *fsm.Unit, from, end int, err error) {
	u.Fail(u.Ops[from:end], s.fw.opt.Refusal(err))
	u.EndAt(end)
}

// collect passes on the replies of the scripts that a round has executed, and adds the keys that the
// others have requested to their operations, which begin at index from. retry is the reply of the
// first of those others, if it has one.
func (s *Shards) collect(u *fsm.Unit, from int, round []*fsm.Unit) (ran int, retry []byte) {
	ran, ops := executed(round), u.Ops[from:]
	for i, one := range round {
		if i < ran {
			ops[i] = one.Ops[0]
			u.Absorb(one)
			u.Reply.Errors += one.Reply.Errors
			u.Relay(from+i, one.Reply.Buf)
			continue
		}
		keys := wantedKeys(&one.Ops[0])
		if i == ran {
			retry, ops[i].Result = one.Reply.Buf, one.Ops[0].Result
			s.learn(&ops[i], keys)
		}
		dispatch.AddKeys(&ops[i], keys)
	}
	return ran, retry
}

// executed returns how many scripts of a round have taken effect.
func executed(round []*fsm.Unit) int {
	n := len(round)
	for n > 0 && (len(round[n-1].Reply.Buf) == 0 || round[n-1].Ops[0].Result.Retryable()) {
		n--
	}
	return n
}

// wantedKeys returns the keys that op has requested, or nil if it has requested anything else.
func wantedKeys(op *fsm.Op) []fsm.NeededKey {
	if w := op.Result.Wants; w != nil && len(w.Questions) == 0 {
		return w.Keys
	}
	return nil
}
