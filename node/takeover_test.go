package node

import (
	"context"
	"slices"
	"testing"
	"time"
)

// TestTakeOverWhileCopied: a replica that clients may know already takes its master's place as soon as it has the data, and isn't refused.
func TestTakeOverWhileCopied(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		c := startClusterWith(t, 4, stays)
		c.wait("all slots served", c.serves)
		c.fill(20)
		c.wait("all have everything", func() bool { return c.nodes[0].Placement.Redundancy().Complete })
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		defer cancel()
		m := c.nodes[0].Map()
		replica := c.nodes[3]
		master := slices.IndexFunc(c.nodes, func(n *Node) bool { return !slices.Contains(m.HomeOf(n.ID()).Members, replica.ID()) })
		if master < 0 {
			t.Fatal("the node has replicas of all groups")
		}
		id := c.nodes[master].ID()
		if err := replica.Slots.DelSlots(ctx, m.RangesOf(m.HomeOf(replica.ID()).ID)); err != nil {
			t.Fatal(err)
		}
		if err := replica.Removal.ReplicateNode(ctx, id); err != nil {
			t.Fatal(err)
		}
		c.wait("it is a replica", func() bool { n := replica.Map().Nodes[replica.ID()]; return n != nil && n.Of == id })
		if err := replica.Leadership.TakeOver(ctx); err != nil {
			t.Fatal(err)
		}
		c.wait("it leads", func() bool { return replica.Map().Groups[m.HomeOf(id).ID].Leader == replica.ID() })
		if replica.Leadership.Copying(m.HomeOf(id).ID, replica.ID()) {
			t.Error("it leads, and counts as one without data")
		}
	})
}
