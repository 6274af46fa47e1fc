package fsm

import (
	"strings"
	"testing"

	"github.com/quorate/quorate/fsm/pieces"
	"github.com/quorate/quorate/fsm/stamp"
	"github.com/quorate/quorate/slots/hashslot"
)

// TestBundleDuringMembershipChange runs a bundle of epoch 1 on two shards, one of which is already
// at epoch 2.
func TestBundleDuringMembershipChange(t *testing.T) {
	old := copyUS
	old.Base = homeEU.Base
	newer := old
	newer.Epoch = 2
	rejoined, primary := newer, newer
	rejoined.Since, primary.Writes = 2, true
	for name, c := range map[string]struct {
		standings [2]Standing // Of the coordinating shard and the participant.
		applied   [2]bool
	}{
		"outdated bundle":          {[2]Standing{newer, old}, [2]bool{false, false}},
		"coordinator has left":     {[2]Standing{{Epoch: 2}, old}, [2]bool{false, false}},
		"newer participant":        {[2]Standing{old, newer}, [2]bool{true, true}},
		"participant has rejoined": {[2]Standing{old, rejoined}, [2]bool{true, false}},
		"participant writes":       {[2]Standing{old, primary}, [2]bool{true, false}},
	} {
		t.Run(name, func(t *testing.T) {
			groups, written := newLendingGroups(t), stamp.Next(1000, old.Base, lifeEU)
			var deltas []*pieces.Piece
			for i, g := range groups[:2] {
				g.run(lendingNow, Stand(c.standings[i]))
				key := []byte(g.key("k"))
				deltas = append(deltas, &pieces.Piece{
					Slot: hashslot.Of(key), Before: old.Base, Stamp: written, Writes: 1,
					Body: pieces.AppendCommand(nil, 0, wordSet, key, key),
				})
			}
			op, _ := Bundle(old.Epoch, deltas)
			want := "-" + errMembershipChanged + "\r\n"
			if c.applied[0] {
				want = ":1\r\n"
			}
			if reply := runBundle(groups[0], groups[1], op); reply != want {
				t.Errorf("the reply is %q, want %q", reply, want)
			}
			for i, g := range groups[:2] {
				exists := g.run(lendingNow, step(t, 0, "EXISTS", g.key("k"))) == ":1\r\n"
				recorded := RegionOf(g.lead).Vector(nil, deltas[i].Slot).Has(written)
				if locks := g.lead.KeyLoans.Open(); exists != c.applied[i] || recorded != exists || locks > 0 {
					t.Errorf("shard %d: key exists: %t, in the vector: %t, locks: %d", i, exists, recorded, locks)
				}
			}
		})
	}
}

// TestMalformedBundle checks that no shard applies the valid deltas that precede a malformed one.
func TestMalformedBundle(t *testing.T) {
	standing := copyUS
	standing.Base = homeEU.Base
	groups, written := newLendingGroups(t), stamp.Next(1000, standing.Base, lifeEU)
	var deltas []*pieces.Piece
	for _, g := range groups[:2] {
		g.run(lendingNow, Stand(standing))
		key := []byte(g.key("k"))
		valid := pieces.Piece{
			Slot: hashslot.Of(key), Before: standing.Base, Stamp: written, Writes: 1,
			Body: pieces.AppendCommand(nil, 0, wordSet, key, key),
		}
		malformed := valid
		malformed.Before = written // Its timestamp does not advance.
		deltas = append(deltas, &valid, &malformed)
	}
	op, _ := Bundle(standing.Epoch, deltas)
	runBundle(groups[0], groups[1], op)
	for i, g := range groups[:2] {
		g.want(lendingNow, step(t, 0, "EXISTS", g.key("k")), ":0\r\n")
		recorded := RegionOf(g.lead).Vector(nil, deltas[2*i].Slot).Has(written)
		if locks := g.lead.KeyLoans.Open(); recorded || locks > 0 {
			t.Errorf("shard %d: in the vector: %t, locks: %d", i, recorded, locks)
		}
	}
}

// runBundle runs a bundle and returns its reply. Both shards restart from snapshots before the
// write-back.
func runBundle(coordinator, participant *lendingGroup, op Op) string {
	var keys []NeededKey
	op.Uses(func(db int, key []byte, _ Use) {
		if participant.slots().Has(hashslot.Of(key)) {
			keys = append(keys, NeededKey{DB: db, Key: key, Writes: true})
		}
	})
	tx := Across{ID: strings.Repeat("0f", 16), Node: "node", Home: coordinator.id}
	op.Borrowed = &Borrowed{Tx: tx, Loans: []Loan{participant.lend(lendingNow, tx, keys...)}}
	reply := coordinator.run(lendingNow, op)
	coordinator.restart()
	participant.restart()
	number, changed := coordinator.lead.KeyLoans.Owed(tx.ID, participant.id)
	participant.run(lendingNow, TakeBack(tx.ID, number, changed))
	return reply
}
