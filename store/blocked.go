package store

import (
	"errors"
	"math/rand/v2"
	"time"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/planted"
)

// Blocked are clients that wait for a key that others write: BLPOP and the like.
type Blocked struct {
	state        *shardState
	primary      confirmer
	waiters      *fsm.Waiters // the machine's, also after another took its place
	wakeProposer func()
	sweepExpired func() // requests the deletion of expired keys that clients are blocked on
}

// A confirmer proves that this replica is the primary. Replica documents the methods.
type confirmer interface {
	Serving() uint64
	Confirm() error
}

// Blocking commands. The machine of the node that leads knows who waits for which key
// (fsm.Waiters); what has come for them is put first into the next entry, before
// anything else may see it. Behind a push whose waiters are known the entry goes on with their commands (fsm.Machine.ClaimAhead); it
// ends behind any other step that may bring something. So writes to keys
// with waiters share entries less than others; where nobody waits it costs one comparison.
//
// A waiter whose command is in an entry can't be taken back, neither by its time-out nor by its client's
// disconnection: that is a connection that breaks after its command has run. When leadership ends the others
// get MOVED or, in plain mode, UNBLOCKED, and those in an entry UNCERTAIN.

// servePerEntry is how many waiters an entry serves at the most.
const servePerEntry = 1024

// Keys returns what fsm.Waiters.Keys does.
func (bl *Blocked) Keys() (all, untilGone int) { return bl.waiters.Keys() }

// urgent reports whether something has come for a waiter.
func (bl *Blocked) urgent() bool { return bl.waiters.Due() && bl.primary.Serving() != 0 }

// next has the proposer look at once for whom something has come.
func (bl *Blocked) next() {
	if bl.urgent() {
		bl.wakeProposer()
	}
}

// park lets a unit's only step wait without an entry, if it can be seen that it
// finds nothing. False: it has to go through the log.
//
// The waiter is registered first and the state proved recent then, so that its
// place among the others is that of its arrival: a round later, a push that came
// behind it may be through. It may even be served before the round is over.
func (bl *Blocked) park(u *fsm.Unit) (bool, error) {
	term := uint64(0)
	parked := bl.state.usable(func(m *fsm.Machine) bool {
		// Every push that was acknowledged before the command came is applied here if
		// the replica led then, and every later one finds the waiter.
		term = bl.primary.Serving()
		return term != 0 && m.Waiting.Park(u, bl.state.now())
	})
	if !parked {
		return false, nil
	}
	if err := bl.confirmTerm(term); err != nil && u.Waiter.Withdraw() {
		return false, err
	}
	return true, nil
}

// lookAndWait runs a blocking command that only reads, its unit's only step, in the same way:
// what it finds is good if the replica still leads in the same term. False: it has
// to be run like any read.
func (bl *Blocked) lookAndWait(u *fsm.Unit) (bool, error) {
	mark := len(u.Reply.Buf)
	term := uint64(0)
	done := bl.state.usable(func(m *fsm.Machine) bool {
		term = bl.primary.Serving()
		// What is about to be handed to a waiter must not be seen.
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

// confirmTerm proves that the replica led all the time since it was serving in term.
func (bl *Blocked) confirmTerm(term uint64) error {
	if err := bl.primary.Confirm(); err != nil {
		return err
	}
	if bl.primary.Serving() != term {
		return ErrNotLeader
	}
	return nil
}

// claim takes the waiters for whom something has come. Commands that only read
// are answered here and now; the others are put into the entry.
func (bl *Blocked) claim(b *batch, now int64) {
	if !bl.waiters.Due() {
		return
	}
	bl.state.mu.RLock()
	defer bl.state.mu.RUnlock()
	if bl.state.unusable != nil {
		return
	}
	for _, u := range bl.state.machine.Waiting.Claim(now, servePerEntry) {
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

// deliver gives the waiters of an entry its outcome.
func (bl *Blocked) deliver(b *batch, err error) {
	// Whatever isn't known to be without effect may have taken an element.
	again := errors.Is(err, ErrNotLeader) || errors.Is(err, ErrOverloaded) || errors.Is(err, ErrNoSpace) || planted.On(planted.UncertainPopAgain)
	for _, u := range b.served {
		bl.waiters.Deliver(u, err, again)
	}
}

// brings reports whether a step may put something where somebody waits or,
// having found nothing earlier in the entry, will wait.
func (bl *Blocked) brings(b *batch, op *fsm.Op) bool {
	if !op.Writes() {
		return false
	}
	for i := range op.Tx {
		if bl.brings(b, &op.Tx[i]) {
			return true
		}
	}
	if op.Tx != nil {
		return op.Returns() // who waits comes before all behind it, also for what was there before
	}
	if op.Args[0][0] == '#' {
		return false
	}
	switch op.Cmd.Name {
	case "MOVE", "COPY": // into another database
		return true
	}
	if op.Cmd.Categories()&command.Scripting != 0 {
		return true
	}
	if takesOnly(op.Cmd) {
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

// takesOnly reports whether a command puts nothing at any of its keys.
func takesOnly(cmd *fsm.Command) bool {
	for i := range cmd.Keys {
		if cmd.Keys[i].Flags&(command.KeyInsert|command.KeyUpdate|command.KeyOW|command.KeyIncomplete) != 0 {
			return false
		}
	}
	return len(cmd.Keys) > 0
}

// cut returns how many steps of a unit, beginning at from, come next in the entry:
// those up to the first that may bring something to a waiter, and the waiters that it serves. If they aren't
// known the entry is closed.
func (bl *Blocked) cut(b *batch, u *fsm.Unit, from int) (n int, served []*fsm.Unit) {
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
			b.closed = true // behind all of it: what it has borrowed is there for this entry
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

// claimAhead takes the waiters that a step of the entry serves, or says that the entry must end behind it.
func (bl *Blocked) claimAhead(b *batch, op *fsm.Op) (served []*fsm.Unit, closes bool) {
	if op.Cmd == nil || op.Cmd.Adds == nil || b.short {
		return nil, true
	}
	if _, waits := b.waits[string(op.Args[1])]; waits {
		return nil, true // for what is behind others in the entry
	}
	bl.state.View(func(m *fsm.Machine) {
		ok := false
		served, ok = m.Waiting.ClaimAhead(op, b.now, servePerEntry-len(b.served))
		closes = !ok
	})
	return served, closes
}

// willWait notes the keys of a blocking command in the entry.
func (b *batch) willWait(u *fsm.Unit) {
	if b.waits == nil {
		b.waits = map[string]struct{}{}
	}
	op := &u.Ops[len(u.Ops)-1]
	keys, _ := op.Cmd.AppendKeys(nil, op.Args)
	for _, i := range keys {
		b.waits[string(op.Args[i])] = struct{}{}
	}
}

// retryServe is the pause after an entry with waiters was refused while the
// node goes on leading: leadership is being handed over.
const retryServe = 5 * time.Millisecond
