package transport

import (
	"sync/atomic"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/knob"
	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/security"
)

// batch collects consecutive commands for one shard, so that they share one log entry or, if they
// only read, one confirmation of the shard's leadership. The session's goroutine owns it, and
// Session.flush runs it.
//
// A write makes the whole batch go through the log. Reads that would be slow inside a log entry
// (Command.AvoidsLog), such as VSIM, are therefore kept apart from writes. So are scripts that may
// turn out not to write (Op.Try), which are first tried as reads.
type batch struct {
	unit  fsm.Unit
	group Group // the shard that will run it
	stale bool  // group is a local replica that may lag
	bytes int   // size of the arguments and of the replies in side
	perOp int   // estimated reply size per operation, based on earlier batches

	budget retry.Budget // for the retries of one run

	rules *security.Rules // the user's rules before the first operation was admitted

	logged       bool // it contains operations that go through the log
	avoidsLog    bool // it contains reads that should stay out of the log
	triedScripts bool // it contains scripts that are first tried as reads
	// readOnlyScripts is set if it contains read-only scripts. A script may have to run again, for
	// example with keys of another shard. After one that may write, the shard skips the rest of the
	// batch (fsm.Order). After a read-only one, it does not, so a later write must go into the next
	// batch.
	readOnlyScripts bool

	side     resp.Writer // replies that are already known and wait for their position in the batch
	sideMark int         // where the running command's reply begins in side
}

const (
	unitReply = 4 << 20 // limit for the estimated size of a batch's replies, in bytes
	firstUnit = 64      // limit for the operations in a session's first batch
)

// firstPerOp returns the reply size that a new session assumes for each operation. It scales with
// the limits if those are lowered.
func firstPerOp() int { return min(knob.BatchReply.Of(unitReply), 4*largeData()) / firstUnit }

// add appends an operation of the given size in bytes.
func (b *batch) add(op *fsm.Op, size int) {
	b.unit.Ops = append(b.unit.Ops, *op)
	b.bytes += size
}

// send passes a part of the batch to the same shard.
func (b *batch) send(part *fsm.Unit) error {
	if b.stale {
		return b.group.DoStale(part)
	}
	return b.group.Do(part)
}

// wouldLog reports whether op would make the batch go through the log.
func (b *batch) wouldLog(op *fsm.Op) bool {
	return !op.Try && !b.unit.ReadOnly && (op.Tx != nil || op.Writes())
}

// conflicts reports whether the batch must run before op is added. logged is the result of
// wouldLog, and largeSeen tells whether the node has had large requests or replies.
func (b *batch) conflicts(op *fsm.Op, logged bool, largeSeen *atomic.Bool) bool {
	switch {
	case len(b.unit.Ops) == 0:
		return false
	case b.triedScripts && logged, b.logged && op.Try:
		return true // the scripts would be logged too
	case b.readOnlyScripts && op.Writes(), b.avoidsLog && logged, b.logged && avoidsLog(op):
		return true
	}
	// Reads and writes do not mix if the replies may be large (see largeReplies). That is the case
	// if the session's last replies were large, or if it is new and the node has had large ones.
	return b.logged != logged && b.perOp >= firstPerOp() && largeSeen.Load()
}

func avoidsLog(op *fsm.Op) bool { return op.Cmd != nil && op.Cmd.AvoidsLog }

// noteKind records what conflicts needs to know about an operation that is about to be added.
func (b *batch) noteKind(op *fsm.Op, logged bool) {
	b.triedScripts, b.logged = b.triedScripts || op.Try, b.logged || logged
	b.avoidsLog = b.avoidsLog || avoidsLog(op)
	b.readOnlyScripts = b.readOnlyScripts || !op.Writes() && op.ReadsByScript()
}

// evictsFirst reports whether keys must be evicted before the batch runs. Group.Short, which checks
// the memory, may take the locks of all shards, so it is called last. Writes, which evict keys
// themselves, and SCRIPT KILL, which needs no lock, must not wait there for a slow script.
func (b *batch) evictsFirst() bool {
	ops := b.unit.Ops
	lockFree := len(ops) == 1 && ops[0].Cmd != nil && ops[0].Cmd.Aside != nil
	return !b.stale && !lockFree && !b.unit.Writes() && b.group.Short()
}

// isSingleGet reports whether the batch consists of one GET.
func (b *batch) isSingleGet() bool {
	ops := b.unit.Ops
	return len(ops) == 1 && ops[0].Cmd != nil && ops[0].Cmd.Name == "GET"
}

// full reports whether the batch has reached one of its limits.
func (b *batch) full(lim *Limits) bool {
	n := len(b.unit.Ops)
	return int64(n) >= lim.UnitOps.Load() || int64(b.bytes) >= lim.UnitBytes.Load() ||
		n*b.perOp >= knob.BatchReply.Of(unitReply)
}

// drop removes the first n operations, which have been answered.
func (b *batch) drop(n int) {
	ops := b.unit.Ops
	left := copy(ops, ops[n:])
	clear(ops[left:])
	b.unit.Ops = ops[:left]
	if left > 0 {
		return
	}
	b.unit.Waiter = nil
	b.side.Buf = b.side.Buf[:0]
	b.bytes = 0
	b.triedScripts, b.logged, b.readOnlyScripts, b.avoidsLog = false, false, false, false
	b.group = nil
}
