package node

import (
	"encoding/json"
	"fmt"
	"testing"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/node/internal/migration"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/slots/hashslot"
)

// TestLeftKeysGo checks that a target shard deletes all keys of an earlier attempt before a
// migration step. The source may have deleted them since.
func TestLeftKeysGo(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		must := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		c := startClusterWith(t, 3, calm)
		c.wait("slots can move", func() bool { return c.serves() && c.nodes[0].Level().Has(rules.MovesSlots) })
		slot := hashslot.Of([]byte("{k}"))
		from := c.nodes[0].Map().Slots[slot]
		to := from%3 + 1
		var taker *Node
		c.wait("the target's preferred primary serves it", func() bool {
			for _, n := range c.nodes {
				if g := n.Groups()[to]; g != nil && g.Serving() != 0 && n.ID() == n.Map().Groups[to].Preferred {
					taker = n
				}
			}
			return taker != nil
		})
		g := taker.Groups()[to]
		set := fsm.SlotSet{}
		set.Add(slot, slot)
		for try, left := range []int{1, 2, migration.PurgeAtOnceForTest + 1} {
			before := fsm.Ticket(migration.NoMoveForTest, from, 1, 1, uint32(2*try+1))
			must(migration.ProposeAllForTest(g, fsm.Take(before, &set)))
			var keys []fsm.Op
			for i := range left {
				keys = append(keys, fsm.Op{Cmd: commands["SET"], Args: [][]byte{[]byte("SET"), fmt.Append(nil, "{k}", i), []byte("old")}, Slot: -1})
			}
			must(migration.ProposeAllForTest(g, []fsm.Op{fsm.Into(before, 1, keys)}))
			req, err := json.Marshal(migration.TakeRequestForTest{Group: to, Ticket: fsm.Ticket(migration.NoMoveForTest, from, 1, 1, uint32(2*try+2)), Slots: []slots.Range{{First: int(slot), Last: int(slot)}}})
			must(err)
			_, err = migration.ServeTakeForTest(&taker.Moves, t.Context(), "", req)
			must(err)
			g.View(func(m *fsm.Machine) {
				if n := m.Transfer.KeysIn(&set); n != 0 {
					t.Errorf("%d of %d keys are left", n, left)
				}
			})
		}
	})
}
