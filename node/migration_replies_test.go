package node

import (
	"testing"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/slots/hashslot"
)

// TestKeptRepliesMove checks that a command that ran before its slot moved does not run again in
// the target shard.
func TestKeptRepliesMove(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		c := startCluster(t, 3)
		c.wait("slots can move", func() bool { return c.serves() && c.nodes[0].Level().Has(rules.Once) })
		once := func() bool {
			r, err := c.do("ONCE", "{k}1", string(fsm.OnceHead(2, 600_000, 1<<20, "")), "INCR", "k")
			return err == nil && r == ":1\r\n"
		}
		c.wait("the first time", once)

		slot := int(hashslot.Of([]byte("k")))
		m := c.nodes[0].Map()
		from := m.Serving(slot)
		id, err := c.nodes[0].Slots.MoveSlots(t.Context(), m.Groups[from.ID%3+1].Preferred, []slots.Range{{First: slot, Last: slot}}, 0)
		if err != nil {
			t.Fatal(err)
		}
		if err := c.nodes[0].Slots.AwaitMove(t.Context(), id); err != nil || c.nodes[0].Map().Slots[slot] == from.ID {
			t.Fatalf("the slot hasn't moved: %v", err)
		}
		c.wait("the same reply", once)
		c.wait("the key as it was", func() bool { r, err := c.do("GET", "k"); return err == nil && r == "$1\r\n1\r\n" })
	})
}
