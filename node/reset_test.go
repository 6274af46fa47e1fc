package node

import (
	"runtime"
	"testing"
)

// TestResetOfRemoved: CLUSTER RESET follows CLUSTER FORGET at once in redis-cli --cluster del-node. The node was removed then, and hears
// from no leader that would say so.
func TestResetOfRemoved(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		c := startClusterWith(t, 4, stays)
		c.wait("all slots are served, and can move", func() bool { return c.serves() && c.nodes[0].core.CheckSlotMoves() == nil })
		was := c.nodes[3].ID()
		if err := c.nodes[0].Removal.Forget(t.Context(), was, true); err != nil {
			t.Fatal(err)
		}
		if err := c.nodes[3].Removal.Reset(t.Context()); err != nil {
			t.Fatal(err)
		}
		if c.nodes[3].ID() == was {
			t.Error("it keeps its ID")
		}
		if err := meet(c.nodes[3], c.nodes[0].core.Options.Self.PeerAddr()); err != nil {
			t.Fatal(err)
		}
		c.one()
	})
}

// TestResetWhileReplicaOpens repeats CLUSTER RESET just when the replica that the previous one
// founded is being opened. The node's ID must not change under that replica.
func TestResetWhileReplicaOpens(t *testing.T) {
	t.Parallel()
	c := startClusterWith(t, 1, stays)
	c.wait("all slots are served", c.serves)
	n := c.nodes[0]
	for range 10 {
		if err := n.Removal.Reset(t.Context()); err != nil {
			t.Fatal(err)
		}
		for opening := false; !opening && len(n.Groups()) == 0 && !t.Failed(); runtime.Gosched() {
			_, busy := n.replicas.StateForTest()
			opening = len(busy) > 0
		}
	}
}
