package node

import (
	"context"
	"testing"
	"time"
)

// TestLastOfMajorityKeepsLead: a node without which there is no majority gives its leadership to nobody when it leaves. The next leader
// would lose it at once, and clients would have been sent to a node that takes no writes.
func TestLastOfMajorityKeepsLead(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		c := startCluster(t, 3)
		c.wait("all slots served", c.serves)
		leaves, stays := c.nodes[0], c.nodes[2]
		gone := c.nodes[1].ID()
		c.stop(1)
		c.wait("the others know that it is gone", func() bool { return !leaves.core.Mux.Up(gone) })
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		if leaves.Leadership.HandOver(ctx) {
			t.Error("clients are sent elsewhere")
		}
		led := 0
		for id, g := range leaves.Groups() {
			if g.Leading() {
				led++
			}
			if other := stays.Groups()[id]; g.Leading() && other != nil && other.Leading() {
				t.Errorf("group %d was handed over", id)
			}
		}
		if led == 0 {
			t.Error("it leads nothing any more")
		}
	})
}
