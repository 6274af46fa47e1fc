package node

import (
	"slices"
	"strings"
	"testing"
)

// TestRecoverWhileOthersRun: nobody makes a cluster of its own of a node while the others are a majority of the slot map, or would be with
// it, nor while one of them has the only copy of some slots.
func TestRecoverWhileOthersRun(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		c := startCluster(t, 5)
		c.wait("all slots served", c.serves)
		c.wait("all have everything", func() bool { return c.nodes[0].Placement.Redundancy().Complete })
		m := c.nodes[0].Map()
		var ids []string
		for _, n := range c.nodes {
			ids = append(ids, n.ID())
		}
		refused := func(i int, parts ...string) {
			t.Helper()
			r, err := c.recover(-1, i)
			if err == nil {
				t.Fatalf("node %d is a cluster of its own now: %+v", i, r)
			}
			for _, part := range parts {
				if !strings.Contains(err.Error(), part) {
					t.Errorf("no %q in %v", part, err)
				}
			}
		}
		c.stop(0)
		c.stop(1)
		refused(0, "majority", `"quorate cluster recover --all --server `+c.opts[2].Self.Addr())
		c.stop(2)
		refused(2, "together with this node", "Start this node as it is") // two run
		// One is left that runs. It has the only copy of a group that has no replica on the node to be recovered.
		left, here := 3, 0
		apart := func(i, j int) bool {
			return slices.ContainsFunc(m.GroupIDs(), func(id uint32) bool {
				members := m.Groups[id].Members
				return len(m.RangesOf(id)) > 0 && slices.Contains(members, ids[i]) && !slices.Contains(members, ids[j])
			})
		}
		for here < 3 && !apart(left, here) {
			here++
		}
		c.stop(4)
		refused(here, c.opts[left].Self.Addr()+" runs", "--add")
		c.stop(left)
		if _, err := c.recover(-1, here, left); err != nil {
			t.Errorf("with the data of both, of which none runs: %v", err)
		}
	})
}
