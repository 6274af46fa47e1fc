package fsm

import (
	"strconv"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/rules"
)

// This file refuses writes that would exhaust the memory of the process. All replicas must refuse
// the same writes, so they use a budget in the log entry, the allowance, and not their own free
// memory.
//
// The primary's check of Machine.Demand sees neither the commands of a script, nor what earlier
// commands of the entry do to a key. It therefore also logs its free memory:
//
//	#allowance <bytes>
//
// Every replica compares each write with that, immediately before it runs. The primary's check remains
// necessary, because shards share the memory.
//
// A transaction is refused only as a whole: before it begins (allocation_tx.go), or by rolling it
// back to a savepoint, which keeps the old values (savepoint.go). Setting the savepoint's
// wanted.memory requests that rollback. After an irreversible command (wanted.final), and in a
// script without a savepoint, only the write itself fails.

var allowanceCommand = &Command{Write: onWrite(setAllowance), Level: rules.Allowances, Spec: command.Spec{Name: "#ALLOWANCE", Arity: 2}}

// Allowance returns the operation that limits what the rest of its entry allocates.
func Allowance(bytes int64) Op {
	return Op{Cmd: allowanceCommand, Slot: -1, Args: [][]byte{[]byte("#allowance"), strconv.AppendInt(nil, bytes, 10)}}
}

// DenyGrowth returns the operation that declares the memory exhausted (Machine.exhausted) for the
// rest of its entry. It is logged as an allowance of zero.
//
// When memory runs low, the primary first logs DenyMemory, which refuses the commands that are
// flagged DenyOOM. When it is almost gone, DenyGrowth also refuses those with Command.Grows. They
// stay allowed for longer, because clients use them to free memory: EXPIRE, or XREADGROUP to drain
// a queue.
func DenyGrowth() Op { return Allowance(0) }

// deniedWhenFull reports whether cmd is refused while memory usage is over a limit (Machine.Full).
func (m *Machine) deniedWhenFull(cmd *Command) bool {
	return cmd.Flags.Has(command.DenyOOM) || cmd.Grows && m.exhausted
}

// checkGrowth runs step under the open savepoint. After DenyGrowth, it requests a rollback if the data
// has grown. A script cannot be judged in advance: as in Redis, it may use any command after its first
// write, and it may free more than it adds.
func (m *Machine) checkGrowth(step func() Result) Result {
	s, before := m.savepoint, m.ks.Used()
	result := step()
	if m.exhausted && !s.wanted.any() && !s.wanted.final && !m.cannotRefuse() && m.ks.Used() > before {
		s.wanted.memory = true
	}
	return result
}

// cannotRefuse reports whether another server or shard has already committed the current write,
// which must then run regardless of memory.
func (m *Machine) cannotRefuse() bool { return m.streaming || m.committed() || m.Transfer.bringing }

// smallNeeds is the size below which a write is exempt, so that it does not fail because another client
// has used up the allowance.
const smallNeeds = 16 << 10

// setAllowance implements #allowance. It turns the budget into a ceiling for Keyspace.Used, so that
// whatever earlier writes of the entry have added counts against it. m.allowance is that ceiling,
// or zero if there is none. The budget also determines which writes are small enough to be exempt
// (unchecked), and how much data of cross-shard transactions may wait to be written back to other
// shards (backlog).
func setAllowance(c *frame) {
	if n, err := strconv.ParseInt(string(c.Args[1]), 10, 64); err == nil && n == 0 {
		c.m.exhausted = true
	} else if err == nil {
		c.m.allowance, c.m.unchecked, c.m.backlog = c.m.ceilingFor(n), min(n, smallNeeds), backlogLimit(n)
	}
}

// NeedsAllowance reports whether a write of the batch may allocate far more than its arguments. The
// primary logs its free memory only in entries with such a batch. A cross-shard transaction
// (Borrowed) always counts as one.
func (u *Unit) NeedsAllowance() (found bool) {
	found = u.Borrowed() != nil
	for i := 0; i < len(u.Ops) && !found; i++ {
		u.Ops[i].eachCommand(func(op *Op) { found = found || op.Cmd.RunsScript() || cachesScript(op.Cmd) || op.declaresNeeds() })
	}
	return found
}

// declaresNeeds reports whether the command has an estimate of its memory that may be above zero
// with these arguments.
func (o *Op) declaresNeeds() bool {
	c := o.Cmd
	return c.Rewrites != nil || c.HasEstimate() && c.ArityOK(len(o.Args)) && (c.MayNeed == nil || c.MayNeed(o.Args))
}

// allows reports whether n more bytes are within the allowance.
func (m *Machine) allows(n int64) bool { return m.allowsAfter(n, 0) }

// allowsAfter is allows for a step of an operation whose earlier steps have added that many bytes
// to the data. They count against the exemption for small writes, so that many small steps cannot
// evade the allowance.
func (m *Machine) allowsAfter(n, added int64) bool {
	return m.allowance == 0 || n+added < m.unchecked || m.ks.Used()+n <= m.allowance || m.cannotRefuse()
}

// disallowsRead reports whether op is a read that exceeds the allowance. It is for reads that every
// replica runs, such as those of a logged script.
func (m *Machine) disallowsRead(op *Op) bool {
	return m.allowance > 0 && op.Cmd.ArityOK(len(op.Args)) && op.Cmd.For(op.Args).Write == nil && !m.allows(m.Needs(op))
}

// writeIfAffordable prepares the process, the open snapshots and the savepoint for a write, and runs
// or refuses it. variant is the form of cmd that runs. inTx means that it is a step of a transaction.
func (m *Machine) writeIfAffordable(c *frame, cmd, variant *Command, inTx bool) {
	s := m.savepoint
	if m.allowance > 0 || m.room != nil {
		op, rewritten := Op{Cmd: cmd, Args: c.Args, DB: c.DB}, m.rewrites(cmd, c.Args, c.DB)
		needed, refused := rewritten, false
		if Wraps(cmd) {
			// ONCE and FENCE wrap other commands, whose needs count.
			needed += m.writeNeeds(new(op)) // The argument escapes to the heap.
		} else {
			needed += m.Needs(&op)
		}
		if s != nil && !s.wanted.final && m.allowance > 0 {
			// A module command, such as one that trims a JSON document, may rebuild its value. That
			// fragments the heap even if the data shrinks, so checkGrowth would miss it.
			fragments := m.exhausted && cmd.Grows && cmd.Group == "module" && !m.inPlace(&op) && !m.cannotRefuse()
			// The old values that the savepoint retains count against the allowance too.
			s.wanted.memory = s.wanted.memory || fragments || !m.allowsAfter(s.retained.add(m.ks, &op, needed, rewritten))
			refused = s.wanted.memory
		} else {
			// A transaction without a savepoint was checked before it began, and must not fail
			// halfway.
			refused = (!inTx || s != nil) && !m.allows(needed)
		}
		if refused {
			c.decline(Refused, errNoMemory)
			return
		}
		m.snapshots.beginWrite(cmd, c.Args, rewritten)
		if Wraps(cmd) {
			needed = 0 // The commands within it wait for their own memory.
		}
		m.snapshots.yield(needed)
		if end := m.awaitMemory(needed); end != nil {
			defer end()
		}
	}
	if s != nil {
		s.save(m, cmd, c.Args, c.DB)
	}
	m.runWrite(c, variant)
}
