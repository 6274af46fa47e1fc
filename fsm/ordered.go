package fsm

import (
	"slices"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/rules"
)

// A script that needs keys of another shard, or that this shard has not cached, changes nothing and
// is sent again. The commands behind it in a pipeline must not run before that. So the primary
// brackets such a unit in the log:
//
//	#ordered <order>    the steps up to the next such line belong to one unit; 0 ends the unit
//
// Once a script of the unit must run again, every replica skips the rest. Skipped steps reply
// Strayed, which means that they were not executed.
//
// Two alternatives were rejected. Ending a unit after each script costs one commit per script, even
// when all its keys are here. Running the unit as one transaction would let a later command take an
// element that Redis hands to a blocked client first.

// Order says after which steps the rest of a unit is skipped.
type Order uint8

const (
	// Unordered units run all their steps.
	Unordered Order = iota
	// StopOnWants stops after a step that wants something: see WantsOf.
	StopOnWants
	// StopOnRetry also stops after a script that is not cached, and before a step whose slot has
	// left the shard.
	StopOnRetry
)

// ordering is the state of the unit that runs in the current entry.
type ordering struct {
	order   Order
	stopped bool
}

// stop skips the rest of the running unit if its order asks for that.
func (o *ordering) stop(least Order) { o.stopped = o.stopped || o.order >= least }

var orderedCommand = &Command{Write: onWrite(beginOrdered), Level: rules.OrderedUnits, Spec: command.Spec{Name: "#ORDERED", Arity: 2}}

// Ordered returns the step that precedes the steps of a unit with that order in an entry.
// Ordered(Unordered) follows them.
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

// RunsAgain reports whether a reply says that its step changed nothing and needs more than its
// shard has: other keys, a script, or all shards.
func RunsAgain(reply []byte) bool {
	return len(reply) > 0 && reply[0] == '-' && (WantsOf(reply) != nil || HasStrayed(reply) || HasNoScript(reply) || NeedsHold(reply))
}

// stopsAt reports whether a unit that runs as a read ends after a step with this reply.
func (o Order) stopsAt(reply []byte) bool {
	return o == StopOnRetry && RunsAgain(reply) || o == StopOnWants && WantsOf(reply) != nil
}

// Skip writes the replies of steps that are not executed.
func Skip(ops []Op, reply *resp.Writer) {
	for i := range ops {
		skip(&ops[i], reply)
	}
}

func skip(op *Op, reply *resp.Writer) {
	if op.Raw != nil {
		reply.Raw(op.Raw)
	} else {
		reply.Error(Strayed)
	}
}

// Reaches reports whether the step may use keys that it does not name.
func (o *Op) Reaches() bool {
	if o.Cmd != nil {
		return o.runsScript() || o.looksUp() || o.ReadsByScript()
	}
	return slices.ContainsFunc(o.Tx, func(step Op) bool { return step.Reaches() })
}

// ReadsByScript reports whether the step has EVAL_RO, EVALSHA_RO or FCALL_RO.
func (o *Op) ReadsByScript() bool {
	if o.Cmd != nil {
		return o.Cmd.ACL&command.Scripting != 0 && o.Cmd.Read != nil && len(o.Cmd.Keys) > 0
	}
	return slices.ContainsFunc(o.Tx, func(step Op) bool { return step.ReadsByScript() })
}

// StopsUnit reports whether all replicas skip the rest of an ordered unit if the step must run
// again. That is true of scripts that may write, of writes to linked keys, and of transactions with one.
func (o *Op) StopsUnit() bool {
	if o.Cmd != nil {
		return o.Cmd.RunsScript() || o.writesLinks()
	}
	return slices.ContainsFunc(o.Tx, func(step Op) bool { return step.StopsUnit() })
}

// ServedSteps returns how many steps at the beginning of a unit have all their keys in slots that
// the shard serves. It returns 0 for a misrouted batch.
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

// EndsAfter ends a unit after step i, which had to run again, unless a later step has taken effect.
// later are the replies to the steps behind it, which the caller drops if the result is true.
func (u *Unit) EndsAfter(i int, later [][]byte) bool {
	if u.Waiter != nil && u.Waiter.Blocked() {
		return false
	}
	failed := 0
	for j, reply := range later {
		if j >= len(u.Ops)-i-1 || u.Ops[i+1+j].Writes() && !u.ReadOnly && !HasStrayed(reply) {
			return false
		}
		if reply[0] == '-' {
			failed++
		}
	}
	u.Ran, u.Reply.Errors = i+1, max(u.Reply.Errors-failed, 0)
	return true
}
