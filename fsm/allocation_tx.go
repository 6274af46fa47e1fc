package fsm

import (
	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots/hashslot"
)

// This file estimates the memory that a transaction will allocate, so that it can be refused before
// it exhausts the process. Every replica compares the estimate with the allowance, a budget that
// the primary puts in the log entry. A savepoint keeps the old values, so that writes can be
// undone.
//
// A transaction must not fail halfway, so its needs are estimated before it begins. The estimate
// may be too low if one command builds on the result of another. Such a transaction gets a
// savepoint, so that each command can be checked against the actual data, and a refusal can undo
// the earlier ones.
//
// Two alternatives were rejected. Predicting the intermediate results errs in both directions, and
// a savepoint for every transaction would copy every small value that it changes.

// writeNeeds returns how many bytes the writes of op allocate if each sees the current values. It
// depends only on what is logged. Only commands that can allocate far more than their arguments,
// such as SETBIT or COPY, have an estimate (declaresNeeds), and the others count as 0.
func (m *Machine) writeNeeds(op *Op) (total int64) {
	switch {
	case op.Tx == nil && (op.Cmd == nil || op.Cmd.Write == nil):
		return 0
	case op.Tx == nil && !Wraps(op.Cmd):
		return m.Needs(op)
	}
	var swaps origins // After SWAPDB, a command sees values that are still in another database now.
	charged := map[watchedKey]int64{}
	op.eachWrite(func(op *Op) {
		if op.Cmd.Name == "SWAPDB" {
			swaps.apply(op.Cmd, op.Args, op.DB, m.ks.Databases())
		}
		if !op.declaresNeeds() {
			return
		}
		var target watchedKey
		op.commandUses(seesValue, func(db int, key []byte, use Use) {
			if use.Writes {
				target = watchedKey{db, string(key)}
			}
		})
		n := min(m.Needs(&Op{Cmd: op.Cmd, Args: op.Args, DB: swaps.of(op.DB)}), maxEstimate)
		// A later value of a key takes the place of the earlier one.
		total, charged[target] = min(total+max(n-charged[target], 0), maxEstimate), max(n, charged[target])
	})
	return total
}

// maxEstimate keeps sums from overflowing.
const maxEstimate = 1 << 50

func (o *Op) eachWrite(visit func(*Op)) {
	o.eachCommand(func(op *Op) {
		if op.Cmd.Write != nil && op.Cmd.ArityOK(len(op.Args)) {
			visit(op)
		}
	})
}

// mayAddData reports whether a command can make the data grow.
func mayAddData(cmd *Command) bool { return cmd.Flags.Has(command.DenyOOM) || cmd.Grows }

// UnestimatedGrowth bounds what the commands of the batch's transactions may add to the data
// although they have no estimate. Nothing else can stop a transaction between its commands, so its
// entry needs an allowance if that much is not free.
func (u *Unit) UnestimatedGrowth() (bytes int64) {
	for i := range u.Ops {
		if op := &u.Ops[i]; op.Tx != nil || op.Cmd != nil && Wraps(op.Cmd) {
			op.eachWrite(func(op *Op) { bytes += unestimatedGrowth(op.Cmd) })
		}
	}
	return bytes
}

// unestimatedGrowth allows for a command that creates a dense HyperLogLog, converts a compact
// value, or delivers some entries of a stream. Strings grow only by their arguments, or have an
// estimate.
func unestimatedGrowth(cmd *Command) int64 {
	if !mayAddData(cmd) || cmd.Group == "string" {
		return 0
	}
	return 256 << 10
}

// checksEachStep reports whether a transaction, or a command that wraps several, needs a savepoint
// because writeNeeds may be too low for it. That is so if a command with an estimate may use a
// value that does not exist yet:
//   - an earlier script, or a command such as SWAPDB, may have changed any key;
//   - one of its keys may have received the value of another key;
//   - it copies or rebuilds a value that an earlier command has changed;
//   - it finds keys by a pattern, as SORT does, after any write.
//
// A script also needs one when memory is nearly exhausted, because it is undone if the data has
// grown. So does a transaction with so many commands that their small allocations may not fit.
func (m *Machine) checksEachStep(steps []Op) (dependent bool) {
	if m.allowance == 0 {
		return false
	}
	// earlier records how previous commands have written each key. moved means that its value may
	// come from another key, as after RENAME or COPY.
	const changed, moved = 1, 2
	earlier, anyKey, undoable := map[string]int{}, false, true
	var many int64
	(&Op{Tx: steps}).eachWrite(func(op *Op) {
		many += unestimatedGrowth(op.Cmd)
		keys, sees := 0, 0
		op.commandUses(seesValue, func(_ int, key []byte, _ Use) { keys, sees = keys+1, max(sees, earlier[string(key)]) })
		if op.declaresNeeds() && m.estimates(op.Cmd, op.Args) {
			// The needs of SETBIT and the like come from their arguments, and repeating them adds none.
			copies := keys > 1 || op.Cmd.Rewrites != nil
			dependent = dependent || anyKey || sees == moved || sees == changed && copies || op.looksUp() && len(earlier) > 0
		}
		op.commandUses(seesValue, func(_ int, key []byte, use Use) {
			if use.Writes {
				earlier[string(key)] = max(sees, min(keys, moved))
			}
		})
		dependent = dependent || m.exhausted && op.Cmd.RunsScript() // See checkGrowth.
		anyKey = anyKey || op.Cmd.Reach == ChangesAll || op.Cmd.RunsScript()
		// A savepoint cannot undo a command such as FLUSHALL. savepoint.allows prevents a rollback
		// after one, but only if all keys are available here or the transaction has locked them
		// all. Otherwise, the transaction must run without a savepoint.
		undoable = undoable && (!irreversible(op.Cmd) || !m.Scripting.spread(true) || m.KeyLoans.step.everywhere())
	})
	return undoable && (dependent || m.runs.Has(rules.CountedMemory) && many >= largeAllocation && !m.allows(many))
}

// SendSharedSources adjusts the result of Plan for a cross-shard transaction that may copy one
// value several times, as two COPY commands with the same source do.
//
// A participating shard may keep its values, and run the commands on them after the commit
// (MayStay). It reserves memory for only one copy of each key, and cannot refuse a command by then.
// For such a transaction, it must therefore send the values of all keys that share a command with
// another key (Tied).
func SendSharedSources(keys []NeededKey, ops []*Op) {
	used, shared := map[string]bool{}, false
	for _, op := range ops {
		op.eachWrite(func(op *Op) {
			if named, _ := op.Cmd.AppendKeys(nil, op.Args); len(named) < 2 || !op.declaresNeeds() {
				return
			}
			op.commandUses(seesValue, func(_ int, key []byte, _ Use) {
				shared, used[string(key)] = shared || used[string(key)], true
			})
		})
	}
	for i := 0; shared && i < len(keys); i++ {
		keys[i].MayStay = keys[i].MayStay && !keys[i].Tied
	}
}

// WriteBackBytes estimates by how much a cross-shard operation makes its participants grow. They
// cannot refuse the new values (write-backs) after the commit, and this shard holds those until
// they are delivered. Its primary therefore includes them in the memory that it reserves before it
// logs the operation.
func (m *Machine) WriteBackBytes(op *Op) (total int64) {
	if op.Borrowed == nil {
		return 0
	}
	// sizes starts with the values that participants have kept instead of sending them. Only growth
	// beyond those counts.
	sizes := map[watchedKey]int64{}
	for i := range op.Borrowed.Loans {
		kept, _ := op.Borrowed.Loans[i].Prepared()
		for _, k := range kept {
			sizes[watchedKey{k.DB, string(k.Key)}] = int64(k.Bytes)
		}
	}
	op.eachWrite(func(op *Op) {
		n := m.Needs(op)
		if isRename(op.Cmd, op.Args) {
			if e := m.probe(op.DB, nil, m.now).Peek(op.Args[1]); e != nil {
				n = int64(e.MemUsage())
			}
		}
		op.commandUses(seesValue, func(db int, key []byte, use Use) {
			if k := (watchedKey{db, string(key)}); use.Writes && n > sizes[k] && !m.serves(int(hashslot.Of(key))) {
				total, sizes[k], n = total+n-sizes[k], n, 0
			}
		})
	})
	return total
}
