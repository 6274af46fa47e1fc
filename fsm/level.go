package fsm

import "github.com/quorate/quorate/rules"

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
