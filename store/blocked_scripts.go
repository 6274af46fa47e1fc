package store

import (
	"math"
	"slices"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/knob"
	"github.com/quorate/quorate/rules"
)

// As in Redis, a client that is blocked in a command such as BLPOP (a waiter) must be served
// directly after the write that unblocks it. The primary's proposer has to ensure that while it
// combines many commands into one log entry.
//
// A script may change any key, so the proposer cannot tell whether it will unblock a client. Ending
// the entry after each script would cost one commit per script as long as any client is blocked, and
// the workers of a job queue usually are. Two designs avoid that:
//
//  1. Log the blocked commands, and let every replica serve them after the script. This needs no
//     further entry, but it copies the waiters into each entry, and keeps all of them from timing
//     out while one is in flight.
//  2. Log only the keys on which clients are blocked (fsm.Awaited). Every replica stops after the
//     first operation that changes one of them, and the proposer defers the rest to the next entry,
//     which begins with the waiters as usual.
//
// This file implements the second. The part of an entry after those keys is called guarded.
//
// Invariants:
//
//   - No operation runs between one that may have unblocked a client and that client's command.
//   - The point at which an entry stops depends only on the state and the entry.
//   - A deferred operation has had no effect. It runs once, in its original order, in a later entry.
//   - Only ordinary commands are guarded. Readers of the log, such as the archive, rely on internal
//     operations taking effect in the entry that contains them.

const (
	// maxAwaited limits the keys in a guard. With more, each script ends its entry.
	maxAwaited = 4096

	// Deferred operations are logged again. To bound that waste, each interrupted entry shrinks the
	// guarded part of the following ones, and each one that fills it without interruption grows it.
	maxGuardedBytes = 1 << 20
	maxBackoff      = 10 // halvings
)

// guard describes the guarded part of an entry. The zero value means that there is none.
type guard struct {
	active   bool
	parts    []guardedPart
	room     int        // bytes that may still be added
	deferred []*request // set once the entry is applied: its requests after proposal.cut
}

// guardedPart is a request in the guarded part of an entry.
type guardedPart struct {
	request *request
	unit    *fsm.Unit // those of its operations that are in the entry
}

// note records that the operations u of q were added to the entry.
func (g *guard) note(q *request, u *fsm.Unit) {
	if g.active {
		g.parts = append(g.parts, guardedPart{q, u})
	}
}

// prepare is called before reqs[0] is added to an entry, and begins the guarded part if that is
// useful. It returns false if the request must wait for the next entry.
func (bl *Blocked) prepare(d *draft, reqs []*request) bool {
	u := reqs[0].unit
	if d.guard.active {
		return deferrable(u)
	}
	// A guarded entry also stops before it fills the backlog of a change capture (backlog.go).
	mayFill := reqs[0].mayFill && d.level.Has(rules.BacklogStops)
	if d.waits == nil && bl.waiters.Len() == 0 && !mayFill {
		return true
	}
	followed := len(reqs) > 1 || len(u.Ops)-reqs[0].from > 1
	if followed && d.level.Has(rules.ScriptBatches) && (mayFill || u.RunsScript()) && deferrable(u) {
		if hashes, ok := bl.waiters.Awaited(math.MaxUint64, knob.AwaitedKeys.Of(maxAwaited)); ok {
			if mayFill {
				hashes = append(hashes, 0) // A guard needs a key, and any will do.
			}
			d.addOwn(fsm.Awaited(append(hashes, d.waitHashes...)))
			d.guard = guard{active: true, room: knob.GuardedBytes.Of(maxGuardedBytes) >> bl.backoff.Load()}
		}
	}
	// Pipelined cross-shard scripts have their own list of keys at which to stop, to which this
	// shard adds those of its waiters (fsm/lending_pipeline.go).
	if b := u.Borrowed(); b != nil && b.Tx.WaitersBefore != 0 {
		hashes, _ := bl.waiters.Awaited(b.Tx.WaitersBefore, math.MaxInt)
		b.Awaited = slices.Concat(b.Awaited, hashes, d.waitHashes)
	}
	return true
}

// deferrable reports whether a batch may be in the guarded part of an entry. A blocking command may
// not, because its keys would be missing from the guard.
func deferrable(u *fsm.Unit) bool {
	return u.Waiter == nil && u.Held == 0 && u.Seed == 0 && !anyNeedsState(u.Ops)
}

// cutGuarded is like cut for the guarded part of an entry. It never serves waiters, so each request
// has only one run of operations there.
func (bl *Blocked) cutGuarded(b *proposal, u *fsm.Unit, from int) int {
	for i := from; i < len(u.Ops); i++ {
		if b.guard.room -= opBytes(&u.Ops[i]); b.guard.room <= 0 || bl.brings(b, &u.Ops[i]) {
			b.closed = true
			return i + 1
		}
	}
	return len(u.Ops)
}

// deferRest rewrites an applied proposal as if it had ended where its entry stopped.
func (bl *Blocked) deferRest(b *proposal) {
	for i, p := range b.guard.parts {
		q, u := p.request, p.unit
		if u.Deferred == 0 {
			continue
		}
		bl.backoff.Store(min(bl.backoff.Load()+2, maxBackoff))
		if at := slices.Index(b.requests, q); at >= 0 {
			b.requests = b.requests[:at]
		}
		q.rest = nil
		b.cut, b.upTo, b.cutPart = q, q.from+len(u.Ops)-u.Deferred, u
		for _, later := range b.guard.parts[i+1:] {
			b.guard.deferred = append(b.guard.deferred, later.request)
		}
		return
	}
	if b.guard.room <= 0 {
		bl.backoff.Store(max(bl.backoff.Load()-1, 0))
	}
}
