package sim

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/slots/hashslot"
)

// TestCanceledMoveLeavesNothing cancels a migration while the target's log is stalled, so that the
// target learns of the end before it has committed the start of the import.
func TestCanceledMoveLeavesNothing(t *testing.T) {
	const step = 100 * time.Millisecond // Of simulated time.
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 1, nil)
		defer c.close()
		c.movable()
		c.settledLeaders()
		source, key := c.nodeAt(0), keyLedBy(t, c, 0)
		if reply, _, err := do(source, "SET", key, "v"); reply != "+OK\r\n" || err != nil {
			t.Fatalf("SET: %q, %v", reply, err)
		}
		slot := int(hashslot.Of([]byte(key)))
		target := c.nodeAt(1)
		c.members[1].stalled.Store(source.Map().HomeOf(target.ID()).ID)
		// The rate limit keeps the migration from finishing.
		id, err := source.Slots.MoveSlots(t.Context(), target.ID(), []slots.Range{{First: slot, Last: slot}}, 1)
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(step) // The source asks the target to import the slot.
		if err := source.Slots.CancelMove(t.Context(), id); err != nil {
			t.Fatal(err)
		}
		time.Sleep(step) // The target finds nothing to clean up.
		c.members[1].stalled.Store(0)
		time.Sleep(step) // The import begins, and the key arrives.
		c.oneOwner()
	})
}
