package store

import (
	"cmp"
	"errors"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/knob"
)

// Blocked serves clients that wait for a key in a command such as BLPOP.
type Blocked struct {
	state        *shardState
	primary      confirmer
	waiters      *fsm.Waiters // survives a replacement of the machine
	wakeProposer func()
	sweepExpired func()       // requests the deletion of expired keys that clients are blocked on
	backoff      atomic.Int32 // how often maxGuardedBytes is halved
}

// A confirmer proves that this replica is the primary. Replica documents the methods.
type confirmer interface {
	Serving() uint64
	Confirm() error
}

// The primary's machine knows which clients wait for which keys (fsm.Waiters). Waiters that can be
// served come first in the next entry, before any other command can see their data. If the waiters
// that a push will serve are known, their commands follow it in the same entry (see claimAhead).
// After any other operation that may unblock a waiter, the entry ends. Writes to keys with waiters
// are therefore batched less well. Without waiters, the cost is one comparison. For scripts, see
// blocked_scripts.go.
//
// Once a waiter's command is in an entry, neither its timeout nor a disconnection withdraws it.
// That is equivalent to a connection that breaks after the command has run. When leadership ends,
// such waiters share the outcome of their entry (doubt.go), and the others end as fsm.Deposed.

// servePerEntry is how many waiters an entry serves at most.
const servePerEntry = 1024

// Keys returns the result of fsm.Waiters.Keys.
func (bl *Blocked) Keys() (all, untilGone int) { return bl.waiters.Keys() }

// urgent reports whether a waiter can be served.
func (bl *Blocked) urgent() bool { return bl.waiters.Due() && bl.primary.Serving() != 0 }

// next wakes the proposer if a waiter can be served.
func (bl *Blocked) next() {
	if bl.urgent() {
		bl.wakeProposer()
	}
}

// park blocks a batch's only operation without a log entry, if it evidently finds no data. It
// returns false if the batch must go through the log.
//
// The waiter is registered before leadership is confirmed, so that it keeps its order of arrival: a
// later push could complete during the confirmation round. The waiter may even be served before
// that round ends.
func (bl *Blocked) park(u *fsm.Unit) (bool, error) {
	term := uint64(0)
	parked := bl.state.usable(func(m *fsm.Machine) bool {
		// Every push that was acknowledged before the command came is applied here if
		// the replica led then, and every later one finds the waiter. The exception is a push
		// to a locked key, whose write-back may arrive after the timeout.
		term = bl.primary.Serving()
		return term != 0 && cmp.Or(u.Ticket().Term, term) == term && !bl.state.hides(u) && m.Waiting.Park(u, bl.state.now())
	})
	if !parked {
		return false, nil
	}
	if err := bl.confirmTerm(term); err != nil && u.Waiter.Withdraw() {
		return false, err
	}
	return true, nil
}

// lookAndWait is like park for a blocking command that only reads. Its result is valid if the
// replica is still the primary in the same term. It returns false if the batch must run as an
// ordinary read.
func (bl *Blocked) lookAndWait(u *fsm.Unit) (bool, error) {
	mark := len(u.Reply.Buf)
	term := uint64(0)
	done := bl.state.usable(func(m *fsm.Machine) bool {
		term = bl.primary.Serving()
		// Data that is about to go to a waiter must not be visible.
		return term != 0 && !bl.waiters.Due() && !bl.state.hides(u) && m.Read(u, bl.state.now(), rand.Uint64())
	})
	if !done {
		return false, nil
	}
	if err := bl.confirmTerm(term); err != nil && (!u.Waiter.Blocked() || u.Waiter.Withdraw()) {
		u.Reply.Buf = u.Reply.Buf[:mark]
		return false, err
	}
	return true, nil
}

// confirmTerm proves that the replica has been the primary without interruption since it served in
// term.
func (bl *Blocked) confirmTerm(term uint64) error {
	if err := bl.primary.Confirm(); err != nil {
		return err
	}
	if bl.primary.Serving() != term {
		return ErrNotLeader
	}
	return nil
}

// claim takes the waiters that can be served. It answers read-only commands immediately, and adds
// the others to the entry.
func (bl *Blocked) claim(b *proposal, now int64) {
	if !bl.waiters.Due() || !b.serving {
		return
	}
	bl.state.mu.RLock()
	defer bl.state.mu.RUnlock()
	if bl.state.unusable != nil {
		return
	}
	for _, u := range bl.state.machine.Waiting.Claim(now, knob.ServePerEntry.Of(servePerEntry)) {
		if !u.Writes() && bl.state.machine.Read(u, now, rand.Uint64()) {
			bl.waiters.Deliver(u, nil, false)
			continue
		}
		b.served = append(b.served, u)
		b.closed = b.closed || bl.brings(b, &u.Ops[0])
	}
	b.closed = b.closed || bl.waiters.Left()
	bl.sweepExpired()
}

// deliver gives the waiters of an entry its outcome, and removes the requests that it has deferred.
func (bl *Blocked) deliver(b *proposal, err error) {
	if err == nil && b.guard.active {
		bl.deferRest(b)
	}
	// Wait again only if the entry certainly had no effect. Otherwise it may have popped an
	// element.
	again := errors.Is(err, ErrNotLeader) || errors.Is(err, ErrOverloaded) || errors.Is(err, ErrNoSpace)
	for _, u := range b.served {
		bl.waiters.Deliver(u, err, again)
	}
}

// brings reports whether an operation may unblock a waiter, including one that will block earlier
// in the same entry. Guarded scripts do not count, because they stop the entry themselves.
func (bl *Blocked) brings(b *proposal, op *fsm.Op) bool {
	if !op.Writes() {
		return false
	}
	for i := range op.Tx {
		if bl.brings(b, &op.Tx[i]) {
			return true
		}
	}
	if op.Tx != nil {
		// When locked keys are written back, their waiters go before all later commands, even for
		// data that existed before.
		return op.Returns()
	}
	if op.Args[0][0] == '#' || op.Cmd.KeepsKeys {
		return false
	}
	if inner, ok := op.Wrapped(); ok {
		return bl.brings(b, &fsm.Op{Tx: inner})
	}
	switch op.Cmd.Name {
	case "MOVE", "COPY": // they may write to another database
		return true
	}
	if op.Cmd.Categories()&command.Scripting != 0 {
		return !b.guard.active
	}
	if takesOnly(op.Cmd) && !bl.waiters.AwaitDeletion() {
		return false
	}
	var buf [16]int
	keys, ok := op.Cmd.AppendKeys(buf[:0], op.Args)
	if !ok || len(keys) == 0 {
		return true
	}
	for _, i := range keys {
		if _, waits := b.waits[string(op.Args[i])]; waits || bl.waiters.Expects(op.DB, op.Args[i]) {
			return true
		}
	}
	return false
}

// takesOnly reports whether a command adds no data to any of its keys.
func takesOnly(cmd *fsm.Command) bool {
	for i := range cmd.Keys {
		if cmd.Keys[i].Flags&(command.KeyInsert|command.KeyUpdate|command.KeyOW|command.KeyIncomplete) != 0 {
			return false
		}
	}
	return len(cmd.Keys) > 0
}

// cut returns the end of the run of operations, starting at from, that comes next in the entry. The
// run ends with the first operation that may unblock a waiter. cut also returns the waiters that
// this operation serves, or closes the entry if they are unknown.
func (bl *Blocked) cut(b *proposal, u *fsm.Unit, from int) (n int, served []*fsm.Unit) {
	if b.guard.active {
		return bl.cutGuarded(b, u, from), nil
	}
	n = len(u.Ops)
	if b.waits == nil && bl.waiters.Len() == 0 {
		if u.Waiter != nil {
			b.willWait(u)
		}
		return n, nil
	}
	for i := from; i < n; i++ {
		if !bl.brings(b, &u.Ops[i]) {
			continue
		}
		if u.Borrowed() != nil {
			b.closed = true // after the whole batch, as transferred keys exist only in this entry
			return n, nil
		}
		if served, b.closed = bl.claimAhead(b, &u.Ops[i]); b.closed || len(served) > 0 {
			return i + 1, served
		}
	}
	if u.Waiter != nil {
		b.willWait(u)
	}
	return n, nil
}

// claimAhead takes the waiters that an operation will serve, or reports that the entry must end
// after it.
func (bl *Blocked) claimAhead(b *proposal, op *fsm.Op) (served []*fsm.Unit, closes bool) {
	if op.Cmd == nil || op.Cmd.Adds == nil || b.short || !b.serving {
		return nil, true
	}
	if _, waits := b.waits[string(op.Args[1])]; waits {
		return nil, true // an earlier command in this entry may block on the key
	}
	bl.state.View(func(m *fsm.Machine) {
		ok := false
		served, ok = m.Waiting.ClaimAhead(op, b.now, knob.ServePerEntry.Of(servePerEntry)-len(b.served))
		closes = !ok
	})
	return served, closes
}

// willWait records the keys of a blocking command in the entry.
func (b *proposal) willWait(u *fsm.Unit) {
	if b.waits == nil {
		b.waits = map[string]struct{}{}
	}
	op := &u.Ops[len(u.Ops)-1]
	b.waitHashes = op.AppendKeyHashes(b.waitHashes)
	keys, _ := op.Cmd.AppendKeys(nil, op.Args)
	for _, i := range keys {
		b.waits[string(op.Args[i])] = struct{}{}
	}
}

// retryServe is the pause after an entry with waiters was refused during a leadership transfer.
const retryServe = 5 * time.Millisecond
