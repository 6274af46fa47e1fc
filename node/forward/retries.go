package forward

import (
	"errors"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/dispatch"
	"github.com/quorate/quorate/slots"
)

// This file provides the actions with which package dispatch retries an operation that has had no
// effect. That package decides what to try next, so that all callers share one retry policy and one
// time budget. It knows nothing of the network or the slot map, which is why the actions are here:
//
//   - If the slot has migrated, AwaitMap waits for a newer slot map.
//   - If the shard lacks a script, ShareScripts copies it from another shard.
//   - If a script uses keys that it has not declared, DryRun finds them by running it on copies, and
//     Learn remembers them for later calls.
//   - If a script needs all keys, Pause keeps other clients out of every shard. It does so with a
//     lock in the memory of each primary (hold), which ends if that primary changes (LostPause).
//     During the pause, Ask gets each shard's result for a command such as KEYS, which the next
//     attempt carries along. Pin gives all attempts the same time and random seed.

// retrying implements dispatch.Shards for one operation. It decides nothing about retries itself.
type retrying struct {
	allGroups
	send     func(*Group, *fsm.Unit) error
	sent     *slots.Map // The map of the last attempt.
	searched *slots.Map // The map at the last search for a script.
	ownPause bool
}

// target returns where the operations of e.u run again. They were sent by the slot map m.
func (e *allGroups) target(m *slots.Map, send func(*Group, *fsm.Unit) error) dispatch.Target {
	return dispatch.Target{
		Shards:  func() dispatch.Shards { return &retrying{allGroups: *e, send: send, sent: m} },
		Refusal: func(_ *fsm.Op, err error) string { return e.s.fw.opt.Refusal(err) },
	}
}

// complete runs an operation until it has its final reply. The first attempt goes to f, or to the
// shards of its keys if f is nil.
func (e *allGroups) complete(f *Group, op fsm.Op) (reply []byte, err error) {
	return e.take(e.retry(f, op))
}

// retry is like complete, but returns the batch in which the operation has run.
func (e *allGroups) retry(f *Group, op fsm.Op) (_ *fsm.Unit, err error) {
	part, m := e.part(op), e.s.fw.n.Map()
	if f != nil {
		err = e.runAt(f, part)
	} else {
		err = e.s.once(part, (*Group).Do)
	}
	if err == nil && part.FirstRetryable() >= 0 {
		target := (&allGroups{s: e.s, u: part, hold: e.hold}).target(m, (*Group).Do)
		target.Refusal = func(_ *fsm.Op, failure error) string { err = failure; return "" }
		dispatch.Complete(part, 0, target)
	}
	return part, err
}

func (r *retrying) Run(u *fsm.Unit) error {
	if r.hold != nil {
		u.Held, r.send = r.hold.number, (*Group).Do
	}
	r.sent = r.s.fw.n.Map()
	r.shareTxScripts(&u.Ops[0])
	return r.s.once(u, r.send)
}

// RunFlushing runs a script that changes all keys, such as one that calls FLUSHALL. If the feature
// level allows it, that is an atomic cross-shard transaction. Otherwise, the script runs in one
// shard, and its flushes are repeated in the others.
func (r *retrying) RunFlushing(u *fsm.Unit) error {
	e := &allGroups{s: r.s, u: u, hold: r.hold}
	r.sent = r.s.fw.n.Map()
	if r.s.locksAllKeys() {
		return e.runLocked(true)
	}
	Locate(&u.Ops[0])
	reply, err := e.script(&u.Ops[0])
	if err != nil && !errors.Is(err, errSlotsMoving) {
		return err
	}
	e.answer(reply, err)
	return nil
}

// MayFlush reports whether RunFlushing can help op. It cannot if op already is a transaction that
// locks all keys in the shards' logs (LocksAllKeys), because another attempt would be the same.
// Below the feature level for such transactions (locksAllKeys), it also cannot if op carries
// results of Ask (askedKeys), because those would be wrong after the flush.
func (r *retrying) MayFlush(op *fsm.Op, askedKeys bool) bool {
	return !op.LocksAllKeys() && (!askedKeys || r.s.locksAllKeys())
}

func (r *retrying) AwaitMap() bool {
	r.s.awaitMap(r.sent)
	return r.s.fw.n.Map() != r.sent
}

// ShareScripts searches the shards for the scripts once per slot map. Another attempt is worthwhile
// if it has found one, if the search has failed, or if the map has changed, because the search may
// then have missed a shard that was added or removed.
func (r *retrying) ShareScripts(op *fsm.Op) bool {
	m := r.s.fw.n.Map()
	if m == r.searched || !r.sent.Sharded() && !m.Sharded() {
		return false
	}
	r.searched = m
	digests, _ := op.Scripts()
	known, err := r.unmetered().shareScripts(digests)
	if err != nil {
		r.s.awaitMap(m)
	}
	return known || err != nil || r.s.fw.n.Map() != m || r.sent != m
}

func (r *retrying) Learn(op *fsm.Op, keys []fsm.NeededKey) { r.s.learn(op, keys) }

func (r *retrying) DryRun(op fsm.Op, budget int64) ([]fsm.NeededKey, error) {
	return r.unmetered().discover(op, budget)
}

func (r *retrying) Pause() (err error) {
	if r.hold == nil {
		r.hold, err = r.s.hold(r.u.Budget)
		r.ownPause = err == nil
	}
	return err
}

func (r *retrying) LostPause(err error) bool {
	if !r.ownPause || !lostLock(err) {
		return false
	}
	r.Close()
	r.hold, r.ownPause = nil, false
	return true
}

func (r *retrying) Paused() bool { return r.hold != nil }

func (r *retrying) Pin() ([]fsm.Op, error) { return r.unmetered().pin() }

func (r *retrying) Ask(q *fsm.Question) ([]fsm.Answer, error) { return r.unmetered().answers(q) }

func (r *retrying) Close() {
	if r.ownPause {
		r.hold.release()
	}
}
