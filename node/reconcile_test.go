package node

import (
	"slices"
	"testing"
)

// TestOlderMapBeginsNothing: a node to which an older map gives a replica, and the newest one doesn't, begins none: an empty replica
// could vote.
func TestOlderMapBeginsNothing(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		c := startClusterWith(t, 4, stays)
		c.wait("all slots served", c.serves)
		n := c.nodes[3]
		older := n.Map().Clone()
		group := uint32(0)
		for id, g := range older.Groups {
			if !slices.Contains(g.Members, n.ID()) {
				group = id
				g.Members = append(slices.Clone(g.Members[:len(g.Members)-1]), n.ID())
			}
		}
		if group == 0 {
			t.Fatal("the node has a replica of each group")
		}
		n.runReplicas(older)
		open, busy := n.replicas.StateForTest()
		if id := n.core.Identity(); busy[group] || open[group] != nil || id.Groups[group] || id.GivenUp[group] {
			t.Errorf("a replica of group %d was begun", group)
		}
	})
}
