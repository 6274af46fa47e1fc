package fsm

import (
	"strconv"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm/keyspace"
	stringpin "github.com/quorate/quorate/internal/pin"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots/hashslot"
)

// The primary's check of Machine.Demand sees neither the commands of a script, nor what earlier
// commands of the entry do to a key. Under a memory limit, it therefore also logs its free memory:
//
//	#allowance <bytes>
//
// Every replica compares each write with that, immediately before it runs. This check alone would
// suffice for one shard, but it can refuse a part of a transaction, and shards share the memory.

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
		u.Ops[i].eachCommand(func(op *Op) {
			c := op.Cmd
			found = found || c.RunsScript() || c.Rewrites != nil ||
				c.Needs != nil && c.ArityOK(len(op.Args)) && (c.MayNeed == nil || c.MayNeed(op.Args))
		})
	}
	return found
}

// admit prepares the process, the open snapshots and the savepoint for a write. It returns false
// after it has refused the write.
func (m *Machine) admit(c *frame, cmd *Command) bool {
	if m.allowance > 0 || m.memoryIsLimited() {
		op, rewritten := Op{Cmd: cmd, Args: c.Args, DB: c.DB}, m.rewrites(cmd, c.Args, c.DB)
		needed := m.Needs(&op) + rewritten
		if m.allowance > 0 && !m.streaming && !m.committed() && !m.charge(&op, needed, rewritten) {
			c.decline(Refused, errNoMemory)
			return false
		}
		m.snapshots.beginWrite(cmd, c.Args, rewritten)
		m.collectIfShort(needed)
	}
	if m.savepoint != nil {
		m.savepoint.save(m, cmd, c.Args, c.DB)
	}
	return true
}

// charge reports whether a write is within the allowance. If so, it records what the savepoint retains.
func (m *Machine) charge(op *Op, needed, rewritten int64) bool {
	fits := func(n int64) bool { return n < largeAllocation || m.ks.Used()+n <= m.allowance }
	s := m.savepoint
	if s == nil || op.Cmd.RunsScript() || Wraps(op.Cmd) || !op.Cmd.ArityOK(len(op.Args)) {
		return fits(needed)
	}
	if s.retainedByKey == nil {
		s.retainedByKey = map[watchedKey]int64{}
	}
	before := s.retained
	op.commandUses(seesValue, func(db int, key []byte, use Use) {
		if !use.Writes || db < 0 || db >= m.ks.Databases() {
			return
		}
		if e := m.ks.DB(db).Find(hashslot.Of(key), key); e != nil {
			k := watchedKey{db, string(key)}
			more := max(retainedBytes(op.Cmd, e, rewritten)-s.retainedByKey[k], 0)
			s.retainedByKey[k], s.retained = s.retainedByKey[k]+more, s.retained+more
		}
	})
	return fits(max(before+needed, s.retained))
}

// retainedBytes estimates what a savepoint keeps beside the new value after cmd has changed e.
func retainedBytes(cmd *Command, e *keyspace.Entry, rewritten int64) int64 {
	const perKey, unreportedRewrite = 256, 256 << 10
	switch size, isString := int64(e.MemUsage()), e.Kind() == keyspace.KindString; {
	case cmd.Rewrites != nil:
		return perKey + min(size, max(rewritten, unreportedRewrite))
	case size < stringpin.MinBytes && isString:
		return perKey + 2*size // Deleting it frees a block of a slab, which the copy cannot use.
	case size < stringpin.MinBytes, isString && cmd.Patches:
		return perKey + size
	}
	return perKey // The value is shared.
}
