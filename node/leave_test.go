package node

import (
	"slices"
	"testing"

	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/node/internal/placement"
)

// TestLeavesWhenNotNeeded: a node that leaves a cluster isn't removed from the map because one group does without it. Others may still
// count its vote while they copy their data, and whoever removes it sees in the map when it can be switched off.
func TestLeavesWhenNotNeeded(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		c := startCluster(t, 3)
		leads := -1 // the control group
		c.wait("all slots are served", func() bool {
			leads = slices.IndexFunc(c.nodes, func(n *Node) bool { return n.Control() != nil && n.Control().Serving() != 0 })
			return leads >= 0 && c.serves()
		})
		n, leaves := c.nodes[leads], c.nodes[(leads+1)%3].ID()
		m := n.Map().Clone()
		m.Nodes[leaves].Leaving = true
		first := m.Groups[core.PlainGroup]
		first.Members = slices.DeleteFunc(first.Members, func(id string) bool { return id == leaves })
		if placement.AdvanceRemovalForTest(&n.Placement, t.Context(), m, n.Control()) {
			t.Error("it is removed while other groups have replicas there")
		}
	})
}

// TestFailedRemovalIsNoProgress checks that the caller is not told to repeat a failed step at once,
// which would make it spin.
func TestFailedRemovalIsNoProgress(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		c := startPlainNodes(t)
		n := c.nodes[0]
		m, r := n.Map().Clone(), n.core.Replica(core.PlainGroup)
		m.Nodes[c.nodes[1].ID()].Leaving = true
		c.stop(1)
		c.stop(2)
		if placement.AdvanceRemovalForTest(&n.Placement, t.Context(), m, r) {
			t.Error("a change without a majority counts as progress")
		}
	})
}
