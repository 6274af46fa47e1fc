package node

import "testing"

// TestSnapshotTurns checks that a node waits for another one's snapshot, unless it must not.
func TestSnapshotTurns(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		c := startClusterWith(t, 3, calm)
		c.wait("all slots served", c.serves)
		take := func(i int, force bool) (func(), bool) {
			return c.nodes[i].Repair.SnapshotTurn(c.nodes[i].Router.GroupOf([]byte("k")), force)
		}
		gets := func(i int, force bool) bool {
			end, ok := take(i, force)
			if ok {
				end()
			}
			return ok
		}
		end, ok := take(0, false)
		if !ok {
			t.Fatal("the first node must wait")
		}
		c.wait("the other nodes give way", func() bool { return !gets(1, false) && !gets(2, false) })
		if !gets(1, true) {
			t.Error("a forced snapshot must wait")
		}
		if end(); !gets(2, false) {
			t.Error("the turn has not ended")
		}
	})
}
