package fsm

import (
	"fmt"
	"math/rand/v2"
	"testing"
)

// TestBacklogOfWriteBacks checks that a large write-back delays only its own participant, until it is done.
func TestBacklogOfWriteBacks(t *testing.T) {
	groups := newLendingGroups(t)
	home := groups[2]
	home.run(lendingNow, step(t, 0, "SET", home.key("source"), fmt.Sprint(rand.New(rand.NewPCG(1, 0)).Perm(5000))))
	copyTo := func(g *lendingGroup, id string, want Outcome) Loan {
		t.Helper()
		tx := Across{ID: fmt.Sprintf("%032s", id), Node: "node 1", Home: 3}
		op := step(t, 0, "COPY", home.key("source"), g.key(id))
		op.Slot, op.Borrowed = -1, &Borrowed{Tx: tx, Loans: []Loan{g.lend(lendingNow, tx, needed(0, true, g.key(id))...)}}
		if home.run(lendingNow, Allowance(100_000), op); op.Borrowed.Outcome != want {
			t.Fatalf("transaction %s has the outcome %d, want %d", id, op.Borrowed.Outcome, want)
		}
		return op.Borrowed.Loans[0]
	}
	first := copyTo(groups[0], "1", TxRan)
	home.restart()
	copyTo(groups[0], "2", TxAgain)
	copyTo(groups[1], "3", TxRan)
	home.run(lendingNow, Paid(fmt.Sprintf("%032s", "1"), first.Group))
	copyTo(groups[0], "4", TxRan)
}
