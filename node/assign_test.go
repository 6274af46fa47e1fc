package node

import (
	"context"
	"testing"
	"time"

	"github.com/quorate/quorate/node/internal/migration"
	"github.com/quorate/quorate/slots"
)

// TestAwaitSlotAfterDelSlots covers a DELSLOTS that is applied between the assignment of a slot and
// the wait for it. The slot never appears in the map, and the wait must still end.
func TestAwaitSlotAfterDelSlots(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		c := startCluster(t, 1)
		c.wait("all slots served", c.serves)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		s := &c.nodes[0].Slots
		if err := s.DelSlots(ctx, []slots.Range{{First: 2, Last: 2}}); err != nil {
			t.Fatal(err)
		}
		if err := migration.AwaitSlotForTest(&c.nodes[0].Slots, ctx, 2); err != nil {
			t.Fatal(err)
		}
	})
}

// TestSetSlotBackToOwner assigns a slot to its owner while its move to another node is queued.
func TestSetSlotBackToOwner(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		c := startClusterWith(t, 3, stays)
		c.wait("all slots served", c.serves)
		n := c.nodes[0]
		a, b, home := n.ID(), c.nodes[1].ID(), n.Map().HomeOf(n.ID()).ID
		first := slotOf(n, home)
		set := func(slot int, id string) {
			t.Helper()
			if err := n.Slots.SetSlot(t.Context(), slot, id); err != nil {
				t.Fatal(err)
			}
		}
		set(first, b)
		set(first+1, b)
		set(first+1, a)
		c.wait("no pending assignment", func() bool { return !n.Slots.Assigning(first + 1) })
		if got := n.Map().Slots[first+1]; got != home {
			t.Errorf("shard %d owns the slot, want %d", got, home)
		}
	})
}
