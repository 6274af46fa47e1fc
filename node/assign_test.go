package node

import (
	"context"
	"errors"
	"testing"
	"time"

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
	if err := awaitSlotForTest(&c.nodes[0].Slots, ctx, 2); err != nil {
		t.Fatal(err)
	}
}

// TestSetSlotEndsWithContext checks that a client who waits for a slot cannot delay a shutdown.
func TestSetSlotEndsWithContext(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithCancel(t.Context())
	neverFinishes := func() bool {
		cancel()
		return true
	}
	var a assigning
	if err := a.want(ctx, 2, "node", neverFinishes); !errors.Is(err, context.Canceled) {
		t.Fatalf("got %v, want %v", err, context.Canceled)
	}
}
