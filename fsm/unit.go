package fsm

import (
	"slices"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/rules"
)

// Unit is a run of commands from one session that goes to one group as one
// piece and is answered as one piece.
type Unit struct {
	Ops []Op

	// Reply takes the replies, in the order of Ops. Only one goroutine at a
	// time writes to it: the session's own for a unit that only reads, the
	// group's apply goroutine for a unit that is in an entry.
	Reply *resp.Writer

	// Client is the session's number, for Tracker; 0 is nobody's.
	Client int64

	// Stale says that the unit runs on whatever state the replica has and can't
	// become an entry.
	Stale bool

	// ReadOnly says that the unit's client may not write, as it is connected to a replica: scripts run as reads, too, in
	// which writes are refused. It can't become an entry.
	ReadOnly bool

	// Nearby says that the client has sent READONLY: it reads in this region also what has its home in another.
	Nearby bool

	// Sweep asks Read to report false for a key that has expired and is still
	// there, though its expiry is committed: the caller then deletes it.
	Sweep bool

	// Order says whether steps may run behind one that must run again. Stopped becomes true when an
	// entry skips the rest of the unit for that reason.
	Order   Order
	Stopped bool

	// Window limits how many steps are sent at once after steps were skipped; 0: no limit. It belongs
	// to package forward, and lasts from one use of a session's unit to the next.
	Window int

	// Held names the hold on the group's commands that this unit belongs to, and passes; 0: none. See package forward.
	Held uint64

	// Waiter is set if the last step is a blocking command that may wait. If it
	// finds nothing it writes no reply, and Waiter.Blocked says so.
	Waiter *Waiter

	// Abandoned, if set, reports whether the client has closed its connection while the unit waited for long. Who has kept a unit waiting
	// asks before it begins: nobody can hear the answer any more, and the client may have sent the commands again elsewhere. Safe for
	// concurrent use.
	Abandoned func() bool

	// Flushed, if set, becomes true when a step has run FLUSHALL on the replica that
	// answers the unit.
	Flushed *bool

	// Seed, if not 0, is that of the random numbers of the unit's entry, by which others know it.
	Seed uint64

	// Index is the log index of the entry that the unit was part of; 0: none.
	Index uint64

	// Room, if set, is how many bytes of replies Read writes before it leaves the steps that remain
	// to another call. Ran is then how many steps have run; 0: all.
	Room, Ran int

	// Measure, if set, has Read leave out strings above so many bytes. Missing is then what was left out, and
	// the replies are good for nothing.
	Measure, Missing int

	// InSteps says that Finish is called when Read has run the unit, and the lock is given back.
	InSteps bool

	steps *stepwise // what Finish has to do
	call  *frame    // of Machine.Read, kept for the next
	held  attempt   // events of Machine.Read that are held back
	loads []Op      // see Loads
}

// waiterOf returns the waiter of step i, or nil.
func (u *Unit) waiterOf(i int) *Waiter {
	if i == len(u.Ops)-1 {
		return u.Waiter
	}
	return nil
}

// Op is one step of a unit. Exactly one of Cmd, Tx and Raw is set.
type Op struct {
	Cmd  *Command
	Args [][]byte // owned by the session, unchanged until the unit is answered
	Sent []byte   // the RESP array that Args were read from, likewise; nil: there is none, or Args say something else by now
	DB   int
	Slot int // hash slot of the command's or transaction's keys, or -1 if it has none

	// Across are the slots of the keys where these are several, which a group takes only from rules.CrossSlot on. Slot is one of them.
	Across []uint16

	// Tx are the commands of a transaction; it runs as one piece or, if Watch
	// doesn't hold, not at all. Its elements have Cmd or Raw set. A transaction
	// with a Watch and a write is the first step of its unit, and its unit the
	// first of its entry: what the proposer saw is then what it runs on.
	Tx    []Op
	Watch *Watch

	// Also are keys that the command or transaction needs although it doesn't name them: its scripts have wanted them.
	Also []NeededKey

	// Borrowed, if set, has the keys that other groups have lent to the command or transaction, which runs at its home. It is the only
	// step of its unit, unless that is one of several clients: see Together.
	Borrowed *Borrowed

	// Before, if set, is called just before Cmd runs, at its place among the
	// others and under the group's lock: CLIENT TRACKING notes what is read. It
	// may be called again if the unit is run again.
	Before func()

	// Nested, if set, hears of the commands of a script that Cmd runs.
	Nested *Nested

	// Try says that Cmd runs a script that is worth trying as a read first. Steps
	// like that share a unit with others that write only if all go into the log.
	Try bool

	// NoTouch says that the keys keep what is known about their accesses (CLIENT NO-TOUCH).
	NoTouch bool

	// RunAs is the user for whom Cmd runs, if it may meet commands or keys that are
	// forbidden to him; nil: nothing is.
	RunAs *RunAs

	took int64 // see Took

	decided uint64 // the applied index on which the decision about Watch rests

	// Raw is a reply that is known already and only waits for its place: what
	// a connection command inside MULTI answered.
	Raw []byte
}

// Writes reports whether a command of the unit can change the state.
func (u *Unit) Writes() bool {
	if u.ReadOnly {
		return false
	}
	for i := range u.Ops {
		if u.Ops[i].Writes() {
			return true
		}
	}
	return false
}

// Internal reports whether the step is a decision of the leader, which no client can send.
func (o *Op) Internal() bool { return o.Cmd != nil && isInternal(o.Cmd) }

// Writes reports whether the step can change the state.
func (o *Op) Writes() bool {
	if o.Borrowed != nil {
		return true // at least that it has run
	}
	if o.Cmd != nil {
		return o.Cmd.Write != nil
	}
	for i := range o.Tx {
		if o.Tx[i].Writes() {
			return true
		}
	}
	return false
}

// Scripts reports whether a step runs a script, ends one, or is about those that are known. What is cached and what runs belongs to
// the replica that executed it.
func (u *Unit) Scripts() bool {
	about := func(o Op) bool { return o.Cmd != nil && o.Cmd.ACL&command.Scripting != 0 }
	for i := range u.Ops {
		if about(u.Ops[i]) || slices.ContainsFunc(u.Ops[i].Tx, about) {
			return true
		}
	}
	return false
}

// Tracked reports whether somebody notes what the unit reads.
func (u *Unit) Tracked() bool {
	tracked := func(o Op) bool { return o.Before != nil || o.Nested != nil && o.Nested.Remembers }
	for i := range u.Ops {
		if tracked(u.Ops[i]) || slices.ContainsFunc(u.Ops[i].Tx, tracked) {
			return true
		}
	}
	return false
}

// Watched reports whether the unit begins with a transaction that writes and
// has watched keys, and returns its watch.
func (u *Unit) Watched() (*Watch, bool) {
	if len(u.Ops) == 0 || u.Ops[0].Watch == nil || !u.Ops[0].Writes() {
		return nil, false
	}
	return u.Ops[0].Watch, true
}

// PFCOUNT is a read for clients and for a follower's stale reads, but Redis keeps
// the estimate in the value, where GET shows it. A replica can't do that by
// itself: values would differ. So a read like that has a second form, a write
// under the same name (Command.Logged), and
//
//   - within an entry the write runs, on every replica;
//   - a unit that only reads runs the read; if that finds something to store,
//     the unit becomes an entry;
//   - a stale read answers the same without storing anything, and so does a
//     transaction with a watch that only reads, unless it is alone in its unit
//     (as sessions make them): one that writes must be the first step of its entry.

// storeReads puts the writing form in the place of every read of the unit that
// has one and may use it. It reports whether there was any.
func (u *Unit) storeReads() (found bool) {
	for i := range u.Ops {
		op := &u.Ops[i]
		if op.storeRead() {
			found = true
		}
		if op.Watch != nil && !op.Writes() && len(u.Ops) > 1 {
			continue
		}
		for j := range op.Tx {
			if op.Tx[j].storeRead() {
				found = true
			}
		}
	}
	return found
}

func (o *Op) storeRead() bool {
	if o.Cmd == nil || o.Cmd.Logged == nil {
		return false
	}
	o.Cmd = o.Cmd.Logged
	return true
}

// Nodes of two releases work in one cluster, and the older ones must be able to apply every entry. So a command, or an
// option of one, that came later than the first release has the feature level from which all nodes know it, and the
// program sees to the rest:
//
//   - Sessions refuse it below that level, and a group lets no entry have it (CheckLevel).
//   - A script finds below that level what it would find on an older node: no such command, or a syntax error.
//   - So does an entry that an older node has written, which doesn't know the option and hence logs it unseen.

// CheckLevel returns an error if a step of the unit needs a higher feature level than at.
func (u *Unit) CheckLevel(at rules.Level) error { return checkLevels(u.Ops, at) }

func checkLevels(ops []Op, at rules.Level) error {
	for i := range ops {
		op := &ops[i]
		if op.Across != nil && !at.Has(rules.CrossSlot) {
			return &rules.NeededError{What: "a command with keys in several slots", Level: rules.CrossSlot, Now: at}
		}
		if op.Borrowed != nil && !at.Has(rules.LendsKeys) {
			return &rules.NeededError{What: "a transaction over several groups", Level: rules.LendsKeys, Now: at}
		}
		if op.Borrowed != nil && op.Borrowed.to != nil && !at.Has(rules.LendsAtOnce) {
			return &rules.NeededError{What: "transactions over several groups that go together", Level: rules.LendsAtOnce, Now: at}
		}
		if op.Cmd != nil && op.Cmd.LaterThan(at) {
			if err := op.Cmd.CheckLevel(op.Cmd.Name, op.Args, at); err != nil {
				return err
			}
		}
		if err := checkLevels(op.Tx, at); err != nil {
			return err
		}
	}
	return nil
}

// Known returns the steps that nodes of a level can apply. It is for what a leader adds to an entry by itself.
func Known(steps []Op, at rules.Level) []Op {
	known := steps[:0]
	for _, s := range steps {
		if s.Cmd.Level <= at {
			known = append(known, s)
		}
	}
	return known
}
