package fsm

import (
	"slices"
	"strconv"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/rules"
)

// The primary's check of Machine.Demand sees neither the commands of a script, nor what earlier
// commands of the entry do to a key. Under a memory limit, it therefore also logs its free memory:
//
//	#allowance <bytes>
//
// Every replica compares each write with that, immediately before it runs. The primary's check remains
// necessary, because shards share the memory.
//
// A transaction is refused only as a whole: before it begins, or by rolling it back. A script without
// a savepoint gets an error from its command, as it does when it exceeds its budget.

var allowanceCommand = &Command{Write: onWrite(setAllowance), Level: rules.Allowances, Spec: command.Spec{Name: "#ALLOWANCE", Arity: 2}}

// Allowance returns the operation that limits what the rest of its entry allocates.
func Allowance(bytes int64) Op {
	return Op{Cmd: allowanceCommand, Slot: -1, Args: [][]byte{[]byte("#allowance"), strconv.AppendInt(nil, bytes, 10)}}
}

func setAllowance(c *frame) {
	if n, err := strconv.ParseInt(string(c.Args[1]), 10, 64); err == nil {
		c.m.allowance = c.m.ceilingFor(n)
	}
}

// NeedsAllowance reports whether a write of the batch may allocate far more than its arguments.
func (u *Unit) NeedsAllowance() (found bool) {
	for i := 0; i < len(u.Ops) && !found; i++ {
		u.Ops[i].eachCommand(func(op *Op) { found = found || op.Cmd.RunsScript() || op.declaresNeeds() })
	}
	return found
}

func (o *Op) declaresNeeds() bool {
	c := o.Cmd
	return c.Rewrites != nil || c.Needs != nil && c.ArityOK(len(o.Args)) && (c.MayNeed == nil || c.MayNeed(o.Args))
}

// allows reports whether n more bytes are within the allowance. What another server or shard has
// already committed is exempt.
func (m *Machine) allows(n int64) bool {
	return m.allowance == 0 || n < largeAllocation || m.ks.Used()+n <= m.allowance ||
		m.streaming || m.committed() || m.Transfer.bringing
}

// allowsTx checks the writes of a transaction against the state before it.
func (m *Machine) allowsTx(tx []Op) bool {
	var n int64
	for i := 0; i < len(tx) && m.allowance > 0; i++ {
		if tx[i].Cmd != nil && tx[i].Cmd.Write != nil {
			n += m.Needs(&tx[i])
		}
	}
	return m.allows(n)
}

// hidesNeeds reports whether that check is not enough, because one of the writes needs memory for a
// value that an earlier one has moved or built.
func hidesNeeds(tx []Op) (found bool) {
	built := map[string]bool{}
	for i := range tx {
		op := &tx[i]
		if op.Cmd == nil || op.Cmd.Write == nil || op.Internal() || !op.Cmd.ArityOK(len(op.Args)) {
			continue
		}
		keys, _ := op.Cmd.AppendKeys(nil, op.Args)
		if len(keys) == 0 {
			return false // It may be irreversible.
		}
		found = found || op.declaresNeeds() && slices.ContainsFunc(keys, func(k int) bool { return built[string(op.Args[k])] })
		if len(keys) > 1 || op.Cmd.Rewrites != nil || op.Cmd.TargetDB != nil {
			for _, k := range keys {
				built[string(op.Args[k])] = true
			}
		}
	}
	return found
}

// admit prepares the process, the open snapshots and the savepoint for a write. It returns false
// after it has refused the write. inTx means that it is a step of a transaction.
func (m *Machine) admit(c *frame, cmd *Command, inTx bool) bool {
	s := m.savepoint
	if m.allowance > 0 || m.memoryIsLimited() {
		op, rewritten := Op{Cmd: cmd, Args: c.Args, DB: c.DB}, m.rewrites(cmd, c.Args, c.DB)
		needed, refused := m.Needs(&op)+rewritten, false
		if s != nil && !s.wanted.final && m.allowance > 0 {
			s.wanted.memory = s.wanted.memory || !m.allows(s.retained.add(m.ks, &op, needed, rewritten))
			refused = s.wanted.memory
		} else {
			refused = !inTx && !m.allows(needed)
		}
		if refused {
			c.decline(Refused, errNoMemory)
			return false
		}
		m.snapshots.beginWrite(cmd, c.Args, rewritten)
		m.collectIfShort(needed)
	}
	if s != nil {
		s.save(m, cmd, c.Args, c.DB)
	}
	return true
}
