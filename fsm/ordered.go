package fsm

import (
	"slices"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/rules"
)

// A script that needs keys of another shard, or that this shard has not cached, changes nothing and
// is sent again. The commands after it in a pipeline must not run before that. So the primary
// brackets such a batch in the log:
//
//	#ordered <order>    the operations up to the next such line belong to one batch; 0 ends the batch
//
// Once a script of the batch must run again, every replica skips the rest. Those operations get the
// status Skipped.
//
// A batch (Unit) holds consecutive operations of one client, each a command or a transaction. The
// client's node retries those that have not run, in their original order.
//
// Two alternatives were rejected. Ending a batch after each script costs one commit per script,
// even when all its keys are here. Running the batch as one transaction would let a later command
// take an element that Redis hands to a blocked client first.

// Order says after which operations the rest of a batch is skipped.
type Order uint8

const (
	// Unordered batches run all their operations.
	Unordered Order = iota
	// StopOnWants stops after an operation that must run again with something that it has lacked
	// (Result.Wants): keys that it does not name, or the reply to a command that its script has
	// called and that the shard cannot answer alone, such as PUBSUB.
	StopOnWants
	// StopOnRetry also stops after a script that is not cached, and before an operation whose slot has
	// left the shard.
	StopOnRetry
)

// ordering is the state of the batch that runs in the current entry.
type ordering struct {
	order   Order
	stopped bool
}

// stop skips the rest of the running batch if its order asks for that.
func (o *ordering) stop(least Order) { o.stopped = o.stopped || o.order >= least }

var orderedCommand = &Command{Write: onWrite(beginOrdered), Level: rules.OrderedUnits, Spec: command.Spec{Name: "#ORDERED", Arity: 2}}

// Ordered returns the operation that precedes the operations of a batch with that order in an
// entry. Ordered(Unordered) follows them.
func Ordered(order Order) Op {
	return Op{Cmd: orderedCommand, Slot: -1, Args: [][]byte{[]byte("#ordered"), {'0' + byte(order)}}}
}

// beginOrdered implements #ordered.
func beginOrdered(c *frame) {
	c.m.ordering = ordering{}
	if len(c.Args[1]) == 1 {
		c.m.ordering.order = Order(c.Args[1][0] - '0')
	}
}

// stopsAt reports whether a batch that runs as a read ends after an operation with this result. A
// batch without writes normally runs that way: on one replica, without a log entry, and thus
// without an #ordered line. The loop that runs it (read.go) asks stopsAt instead, and leaves the
// remaining operations to another call.
func (o Order) stopsAt(r Result) bool {
	return o == StopOnRetry && r.Retryable() || o == StopOnWants && r.Wants != nil
}

// Skip gives ops the status Skipped, and writes their replies.
func Skip(ops []Op, reply *resp.Writer) {
	for i := range ops {
		ops[i].replyAt = len(reply.Buf)
		ops[i].Result = skip(&ops[i], reply)
	}
}

// skip answers an operation without running it. A reply that is already known (Op.Raw) needs no
// retry. Any other operation gets an error, which the client sees only if nothing retries it.
func skip(op *Op, reply *resp.Writer) Result {
	if op.Raw != nil {
		reply.Raw(op.Raw)
		return Result{}
	}
	reply.Error(Strayed)
	return Result{Status: Skipped}
}

// moved answers an operation for a slot that the shard does not serve.
func (m *Machine) moved(reply *resp.Writer, slot int) Result {
	m.redirect(reply, uint16(slot))
	return Result{Status: Skipped}
}

// Reaches reports whether the operation may use keys that it does not name.
func (o *Op) Reaches() bool { return o.has(reachesKeys) }

func reachesKeys(c *Command, args [][]byte) bool {
	return c.RunsScript() || isReadOnlyScript(c, args) || c.ByPattern != nil && c.ByPattern(args)
}

// ReadsByScript reports whether the operation has EVAL_RO, EVALSHA_RO or FCALL_RO.
func (o *Op) ReadsByScript() bool { return o.has(isReadOnlyScript) }

// StopsUnit reports whether all replicas skip the rest of an ordered batch if the operation must
// run again. If so, the sender can put further operations behind it in the same batch.
//
// That is true of scripts that may write, of commands that may write to linked keys, and of
// transactions with either. A linked key is named by a value instead of an argument, like the time
// series in which TS.ADD updates an aggregate (linked_keys.go). It may be in another shard.
func (o *Op) StopsUnit() bool { return o.runsScript() || o.has(mayChangeLinks) }

// ServedSteps returns how many operations at the beginning of a batch have all their keys in slots
// that the shard serves. It returns 0 for a misrouted batch, whose sender has missed that the
// server was split into shards.
//
// Outside cluster mode, the store runs only these operations of a StopOnRetry batch, and skips the
// rest. Otherwise, later operations would run here before the one whose slot has left is retried at
// its new shard.
func (tr *Transfer) ServedSteps(u *Unit) int {
	if tr.Misrouted(u) {
		return 0
	}
	for i := range u.Ops {
		op := &u.Ops[i]
		slot := op.Slot
		if op.Cmd != nil {
			slot = op.slot(tr.m)
		}
		if op.Raw == nil && tr.m.unserved(slot, op.Across) >= 0 {
			return i
		}
	}
	return len(u.Ops)
}

// CanEndAfter reports whether the operations after index i have had no effect, so that their
// replies can be dropped. That is false if one of them has written, or has blocked.
//
// The client's node asks this when operation i needs a retry. If the result is true, it ends the
// batch there and runs the later operations afterwards, so that they see the effect of the retry.
func (u *Unit) CanEndAfter(i int) bool {
	if u.Waiter != nil && u.Waiter.Blocked() {
		return false
	}
	wrote := func(op Op) bool { return op.Writes() && op.Result.Status != Skipped && op.Result.Status != NotReached }
	return u.ReadOnly || !slices.ContainsFunc(u.Attempted()[i+1:], wrote)
}
