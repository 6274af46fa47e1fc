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
}
