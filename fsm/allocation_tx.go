package fsm

// A transaction cannot be refused halfway, so its needs are estimated in advance, by following the
// sizes of values through its commands. Running it under a savepoint would be exact, but would copy
// every small value that it changes.

// writeNeeds returns how many bytes the writes of op allocate. It depends only on what is logged.
func (m *Machine) writeNeeds(op *Op) (total int64) {
	switch {
	case op.Tx == nil && (op.Cmd == nil || op.Cmd.Write == nil):
		return 0
	case op.Tx == nil && !Wraps(op.Cmd):
		return m.Needs(op)
	}
	// By key: the size of what earlier commands have put there, and what they have allocated for it.
	placed, charged := map[string]int64{}, map[watchedKey]int64{}
	op.eachCommand(func(op *Op) {
		switch {
		case op.Cmd.Write == nil || !op.Cmd.ArityOK(len(op.Args)):
		case isRename(op.Cmd, op.Args):
			placed[string(op.Args[2])] = max(placed[string(op.Args[1])], m.sizeOf(op.DB, op.Args[1]))
			delete(charged, watchedKey{op.DB, string(op.Args[1])})
		case op.Cmd.Name == "MOVE":
			placed[string(op.Args[1])] = max(placed[string(op.Args[1])], m.sizeOf(op.DB, op.Args[1]))
			delete(charged, watchedKey{op.DB, string(op.Args[1])})
		case op.declaresNeeds():
			target, n := m.needsAfter(op, placed)
			// A later value of a key takes the place of the earlier one.
			total = min(total+max(n-charged[target], 0), maxEstimate)
			placed[target.key], charged[target] = n, max(n, charged[target])
		}
	})
	return total
}

// needsAfter returns the key that op writes, and its needs if keys have the sizes in placed.
func (m *Machine) needsAfter(op *Op, placed map[string]int64) (target watchedKey, n int64) {
	op.commandUses(seesValue, func(db int, key []byte, use Use) {
		if use.Writes {
			target = watchedKey{db, string(key)}
		}
	})
	n = min(m.Needs(op), maxEstimate)
	op.commandUses(seesValue, func(db int, key []byte, _ Use) {
		if (watchedKey{db, string(key)}) != target {
			n = min(n+placed[string(key)], maxEstimate)
		}
	})
	if op.Cmd.Rewrites != nil { // Its Needs is what it adds to the value, and not the new size.
		n = min(n+placed[target.key], maxEstimate)
	}
	return target, max(n, placed[target.key])
}

// maxEstimate keeps repeated doubling from overflowing.
const maxEstimate = 1 << 50

func (m *Machine) sizeOf(db int, key []byte) int64 {
	if e := m.probe(db, nil, m.now).Peek(key); e != nil {
		return int64(e.MemUsage())
	}
	return 0
}
