package tool

import (
	"fmt"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/archive"
	"github.com/quorate/quorate/archive/moment"
	"github.com/quorate/quorate/fsm"
)

// "quorate log export" converts a stopped node's data into Redis append-only files, from one part
// for each shard. The shards have separate logs, which may end in the middle of a cross-shard
// transaction or slot migration. This file keeps the export from splitting those, by choosing a
// consistent last entry in each log (a cut) with the rules of point-in-time restores.

// align moves the last entry of each part, so that a message between shards is exported only with the entry
// that sent it. The message proves that this entry was committed. If the node lacks it, both are left out.
func (e *export) align() error {
	cut, stored, steps := moment.Cut{}, moment.Cut{}, map[uint32][]moment.Step{}
	for _, p := range e.parts {
		cut[p.group], stored[p.group] = p.last, p.last+p.left
		for i := p.first; i <= stored[p.group] && len(e.parts) > 1; i++ {
			var found []moment.Step
			l, err := p.archive.Entry(i)
			if err == nil && l.Type == raft.LogCommand {
				found, err = moment.Steps(archive.Record{Index: i, Data: l.Data})
			}
			if err != nil {
				return fmt.Errorf("group %d: %w", p.group, err)
			}
			steps[p.group] = append(steps[p.group], found...)
		}
	}
	links := moment.Links(steps)
	for raised := true; raised; {
		raised = false
		for _, l := range links {
			if l.Index <= cut[l.Group] && cut[l.Other] < l.Needs && l.Needs <= stored[l.Other] {
				cut[l.Other], raised = l.Needs, true
			}
		}
	}
	cut.Lower(links)
	for _, p := range e.parts {
		p.last, p.left = cut[p.group], stored[p.group]-cut[p.group]
	}
	return nil
}

// complete ends the cross-shard transactions and the restore that were under way when the node stopped.
func (e *export) complete() error {
	owed, here := map[uint32][]fsm.Debt{}, map[uint32]bool{}
	for _, p := range e.parts {
		here[p.group] = true
		p.machine.KeyLoans.Debts(func(d fsm.Debt, _ uint64) { owed[d.Lender] = append(owed[d.Lender], d) })
	}
	for _, p := range e.parts {
		p.machine.KeyLoans.Loans(func(l fsm.OpenLoan) {
			if !here[l.Tx.Home] {
				fmt.Fprintf(e.progress, "warning: group %d may lack its part of a transaction, whose outcome only group %d knows\n", p.group, l.Tx.Home)
			}
		})
		changed, err := p.machine.Complete(owed[p.group])
		if err != nil {
			return fmt.Errorf("group %d: %w", p.group, err)
		}
		e.again = e.again || changed
	}
	return nil
}
