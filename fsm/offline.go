package fsm

// Log exports and point-in-time restores replay a shard's log, and may stop in the middle of a
// protocol. A cross-shard transaction may have locked keys whose new values (the "write-back") are
// still in another shard. A slot migration may have sealed slots, which hides their keys, or an
// atomic restore may be half loaded. A file of that state would have outdated or missing keys.

// Complete ends what was under way in a machine that a tool has replayed, so that its keys can be written
// to a file. Locked keys get the write-backs in owed, or else stay as they were. Sealed slots are served
// again, and a committed restore is loaded. It reports whether there was anything to do.
//
// The entries for this are in no log, so the machine cannot follow its shard afterwards.
func (m *Machine) Complete(owed []Debt) (changed bool, err error) {
	var steps []Op
	m.KeyLoans.Loans(func(l OpenLoan) {
		var debt Debt
		for _, d := range owed {
			if d.Tx.ID == l.Tx.ID && d.Number == l.Number {
				debt = d
			}
		}
		steps = append(steps, TakeBack(l.Tx.ID, debt.Number, debt.Changed))
	})
	if sealed, at := m.Transfer.Sealed(); sealed != nil {
		all := *m.owned
		all.Join(sealed)
		steps = append(steps, Lift(at, &all, m.epoch)...)
	}
	for ; err == nil && (steps != nil || m.Staging().Loading()); changed, steps = true, nil {
		if steps == nil {
			steps = []Op{LoadStage(m.staging.id).Op()}
		}
		entry, _ := AppendUnit(AppendHeader(nil, Header{Rules: m.level}), &Unit{Ops: steps}, 0, m.now, 0)
		err = m.Apply(m.index+1, entry, nil)
	}
	return changed, err
}
