package fsm

import (
	"slices"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/rules"
)

// Unit is a batch of consecutive commands from one session. It is sent to one shard and answered as
// a whole.
type Unit struct {
	Ops []Op

	// Reply receives the replies, in the order of Ops. Only one goroutine writes to it at a time:
	// the session's for a batch that only reads, or the shard's apply goroutine for a logged batch.
	Reply *resp.Writer

	// Client is the session's ID, for Tracker. Zero means no client.
	Client int64

	// Stale means that the batch runs on whatever state the replica has, and cannot be logged.
	Stale bool

	// ReadOnly means that the client may not write, because it is connected to a replica. Its
	// scripts run as reads, and their writes are refused. The batch cannot be logged.
	ReadOnly bool

	// Nearby means that the client has sent READONLY. It reads keys in this region even if their
	// primary region is another one.
	Nearby bool

	// Unsharded means that the batch was routed by a slot map with a single shard. That map may be
	// outdated, so a shard that does not serve all slots skips the batch. See Transfer.Misrouted.
	Unsharded bool

	// Sweep makes Read return false for a key that still exists although its expiry time is
	// committed. The caller then deletes the key.
	Sweep bool

	// Order determines whether operations may run after one that must be retried. Stopped is set
	// when an entry skips the rest of the batch for that reason.
	Order   Order
	Stopped bool

	// Deferred is the number of operations at the end that Apply did not run, because blocked
	// clients come first. They have no replies. See Awaited.
	Deferred int

	// Window limits how many operations are sent at once after some were skipped. Zero means no
	// limit. It belongs to package forward, and persists when a session reuses the Unit.
	Window int

	// Held identifies the pause of the shard that this batch belongs to and may bypass. Zero means
	// none. See package forward.
	Held uint64

	// Waiter is set if the last operation is a command that may block. If it blocks, it writes no
	// reply, and Waiter.Blocked reports that.
	Waiter *Waiter

	// Abandoned, if set, reports whether the client disconnected while the batch was queued for a
	// long time. Code that has delayed a batch checks it before running the batch, because nobody
	// would get the reply, and the client may have retried elsewhere. It is safe for concurrent
	// use.
	Abandoned func() bool

	// Withdrawn, if set, reports whether the session wants to end a blocking command that waits in
	// another region. Unless it has been served, that command then fails as if it were abandoned. It
	// is safe for concurrent use.
	Withdrawn func() bool

	// Budget limits the time that retries may take. If it is nil, each layer uses its own.
	Budget *retry.Budget

	// AnswerQuery, if set, runs a script's call of PUBSUB or COMMAND at the client's node.
	AnswerQuery func(*Query) []byte

	// Flushed, if not nil, is set when an operation runs FLUSHALL on the replica that answers.
	Flushed *bool

	// Seed, if not zero, is the random seed of the batch's entry, and also identifies that entry.
	Seed uint64

	// Index is the log index of the batch's entry, or zero if it was not logged.
	Index uint64

	// Room, if set, is the number of reply bytes after which Read leaves the remaining operations
	// to another call. Ran is the number of operations that the last run has reached, or zero if
	// those are all. See EndAt.
	Room, Ran int

	// Measure, if set, makes Read omit strings beyond this number of bytes. Missing is the number
	// of omitted bytes. If any are missing, the replies are unusable. See NeedMemory.
	Measure, Missing int

	// InSteps promises that the caller calls Finish after Read, once it has released the lock.
	InSteps bool

	steps *stepwise // The work that is left for Finish.
	call  *frame    // The frame of Machine.Read, kept for reuse.
	held  attempt   // The events that Machine.Read holds back.
	loads []Op      // See Loads.

	indexes []int // For a part from Split, the index of each operation in the whole batch.

	ticket BatchTicket
	first  int // For a Section, the index of its first operation in the whole batch.

	follows      bool // It is part of a Pipeline, and not the first.
	flushed      bool // The target of Flushed in a Part.
	readsResults bool // See ReadsResults.
}

// waiterOf returns the waiter of operation i, or nil.
func (u *Unit) waiterOf(i int) *Waiter {
	if i == len(u.Ops)-1 {
		return u.Waiter
	}
	return nil
}

// Op is one operation of a batch. Exactly one of Cmd, Tx and Raw is set.
type Op struct {
	Cmd  *Command
	Args [][]byte // Owned by the session, and unchanged until the batch is answered.
	Sent []byte   // The RESP source of Args, owned likewise. Nil if absent or if Args changed.
	DB   int
	Slot int // The hash slot of the keys, or -1 if there are none.

	// Across lists the slots of the keys, including Slot, if there are several. It requires
	// rules.CrossSlot.
	Across []uint16

	// Tx holds the commands of a transaction, each with Cmd or Raw set. They run atomically, or not
	// at all if Watch is invalidated. A transaction with a Watch and a write must be first in its
	// batch, and nothing earlier in its entry may change a watched key.
	Tx    []Op
	Watch *Watch

	// Also lists the undeclared keys that the operation's scripts have requested.
	Also []NeededKey

	// Borrowed, if set, holds the keys that participants have transferred to the coordinating shard
	// for this operation. The operation is alone in its batch, unless the batch combines several
	// clients; see Together.
	Borrowed *Borrowed

	// Before, if set, is called immediately before Cmd runs, under the shard's lock. CLIENT
	// TRACKING uses it to record the keys that are read. It may be called again if the batch is
	// retried.
	Before func()

	// Nested, if set, is notified of the commands that Cmd's script calls.
	Nested *Nested

	// Try means that Cmd runs a script that is worth trying as a read first. If the batch also has
	// other writes, all of them are logged.
	Try bool

	// NoTouch leaves the access time and frequency of the keys unchanged (CLIENT NO-TOUCH).
	NoTouch bool

	// Counted is set once the shards of a cross-shard read have counted its hits and misses.
	Counted bool

	reported bool // See Unit.MarkReported.
	killed   bool // Its script was killed, and must never run again.
	sentRaw  bool // The node that has forwarded the operation has set Raw.

	// RunAs is the user for whom Cmd runs, if it may encounter forbidden commands or keys. Nil
	// means that everything is allowed.
	RunAs *RunAs

	// Result is set by each run.
	Result Result

	replyAt int // The offset of its reply in the batch's buffer. See Unit.Replies.

	// Transfer is set at the client's node if large values were copied between shards.
	Transfer *LargeTransfer

	took int64 // See Took.

	decided uint64 // The applied index at which Watch was checked.

	// Raw is a reply that is already known and only needs to be written in position, such as that
	// of a connection command inside MULTI.
	Raw []byte
}

// Writes reports whether a command of the batch can change the state.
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

// Internal reports whether the operation is an internal command, which no client can send.
func (o *Op) Internal() bool { return o.Cmd != nil && isInternal(o.Cmd) }

// Writes reports whether the operation can change the state.
func (o *Op) Writes() bool {
	if o.Borrowed != nil {
		return true // The shard at least records that it has run.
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

// Scripts reports whether the batch runs, kills or manages scripts. Cached and running scripts
// belong to the replica that executed the command.
func (u *Unit) Scripts() bool {
	return anyCommand(u.Ops, func(c *Command, _ [][]byte) bool { return c.ACL&command.Scripting != 0 })
}

// OnlyRenews reports whether the batch only renews leases.
func (u *Unit) OnlyRenews() bool {
	for i := range u.Ops {
		if c := u.Ops[i].Cmd; c == nil || !c.KeepsKeys {
			return false
		}
	}
	return true
}

// Tracked reports whether the batch's reads are recorded for client-side caching.
func (u *Unit) Tracked() bool {
	tracked := func(o Op) bool { return o.Before != nil || o.Nested != nil && o.Nested.Remembers }
	for i := range u.Ops {
		if tracked(u.Ops[i]) || slices.ContainsFunc(u.Ops[i].Tx, tracked) {
			return true
		}
	}
	return false
}

// Watched returns the watch of the batch's first operation, if that is a transaction that writes
// and has watched keys.
func (u *Unit) Watched() (*Watch, bool) {
	if len(u.Ops) == 0 || u.Ops[0].Watch == nil || !u.Ops[0].Writes() {
		return nil, false
	}
	return u.Ops[0].Watch, true
}

// storeReads replaces each eligible read with its logged form, and reports whether there was any.
//
// PFCOUNT is a read, but Redis caches the estimate in the value, where GET reveals it. One replica
// cannot do that alone, or the values would diverge. Such a read therefore has a second form, a
// write of the same name (Command.Logged). Within an entry, every replica runs the write. A batch
// that only reads runs the read, and becomes an entry if there is something to store.
//
// A stale read gives the same reply without storing anything. So does a read-only transaction with
// a watch, unless watched is set. As a write, the proposer must decide its watch, so it must be alone
// in a batch that has not been proposed yet. With several shards, a
// transaction stores nothing if its reads may request keys, which they cannot beside a write.
func (u *Unit) storeReads(watched bool) (found bool) {
	sharded := u.Order == StopOnRetry && !u.Unsharded
	for i := range u.Ops {
		op := &u.Ops[i]
		if op.storeRead() {
			found = true
		}
		if op.Watch != nil && !op.Writes() && !watched || (sharded || op.Borrowed != nil) && op.Tx != nil && onlyReads(op.Tx) && op.Reaches() {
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

// CheckLevel returns an error if an operation of the batch needs a feature level above at.
//
// A cluster may mix two releases, and the older nodes must be able to apply every entry. Each
// command or option that was added after the first release therefore has a feature level. Below
// that level, sessions refuse it, and shards use CheckLevel to keep it out of the log. A script
// gets what it would get on an older node: an unknown command or a syntax error. So does an entry
// from an older node, which logs the option without recognizing it.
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
		if op.Borrowed != nil && op.Borrowed.follows && !at.Has(rules.ScriptBatches) {
			return &rules.NeededError{What: "a batch of cross-shard scripts", Level: rules.ScriptBatches, Now: at}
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

// Known filters steps in place, and keeps those that nodes at the given level can apply. It is for
// the internal commands that a primary adds to an entry.
func Known(steps []Op, at rules.Level) []Op {
	known := steps[:0]
	for _, s := range steps {
		if s.Cmd.Level <= at {
			known = append(known, s)
		}
	}
	return known
}
