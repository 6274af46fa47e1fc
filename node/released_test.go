package node

import (
	"context"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/quorate/quorate/slots"
)

// TestDelSlotsEverywhere: scripts for Redis take a slot from each node, at the same moment or one after the other. Each node takes that once.
func TestDelSlotsEverywhere(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		c := startCluster(t, 3)
		c.wait("all slots served", c.serves)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		for slot := 100; slot < 104; slot++ {
			its := []slots.Range{{First: slot, Last: slot}}
			var all sync.WaitGroup
			for i, n := range c.nodes {
				all.Go(func() {
					err := n.Slots.DelSlots(ctx, its)
					for err != nil && strings.HasPrefix(err.Error(), "TRYAGAIN") && ctx.Err() == nil { // the machine is busy
						err = n.Slots.DelSlots(ctx, its)
					}
					if err != nil {
						t.Errorf("slot %d, node %d: %v", slot, i, err)
					}
				})
			}
			all.Wait()
			for i, n := range c.nodes {
				if n.Map().Slots[slot] != 0 || n.Slots.Released(slot) {
					t.Errorf("slot %d, node %d: served by group %d", slot, i, n.Map().Slots[slot])
				}
			}
		}
		const slot = 9000
		its := []slots.Range{{First: slot, Last: slot}}
		if err := c.nodes[0].Slots.DelSlots(ctx, its); err != nil {
			t.Fatal(err)
		}
		c.wait("the others may be told", func() bool { return c.nodes[1].Slots.Released(slot) && c.nodes[2].Slots.Released(slot) })
		if err := c.nodes[1].Slots.DelSlots(ctx, its); err != nil || c.nodes[0].Slots.Released(slot) || c.nodes[1].Slots.Released(slot) {
			t.Errorf("%v: or a node may be told twice", err)
		}
		if err := c.nodes[0].Slots.AddSlots(ctx, its); err != nil {
			t.Fatal(err)
		}
		c.wait("it is served", func() bool { return c.nodes[2].Map().Slots[slot] != 0 && !c.nodes[2].Slots.Released(slot) })
	})
}
