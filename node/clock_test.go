package node

import (
	"testing"
	"time"

	"github.com/quorate/quorate/node/internal/core"
)

// TestClock: one machine's clock is an hour off, and all nodes agree on the time of the other two.
func TestClock(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		c := startCluster(t, 3)
		c.wait("all know each other", func() bool {
			for _, n := range c.nodes {
				if len(n.Map().Nodes) != 3 {
					return false
				}
			}
			return true
		})
		core.SetWallClockForTest(&c.nodes[1].Clock, func() time.Time { return time.Now().Add(time.Hour) })
		now := func(n *Node) (at time.Time, known bool) {
			ms, known := n.Clock.At(core.WallClockForTest(&n.Clock))
			return time.UnixMilli(ms), known
		}
		right := func(n *Node) bool {
			at, known := now(n)
			off := time.Since(at)
			return known && off > -time.Second && off < time.Second
		}
		for i, n := range c.nodes {
			c.wait("the others have said their time", func() bool { _, known := now(n); return known })
			if !right(n) {
				at, _ := now(n)
				t.Errorf("node %d: it is %v", i, at)
			}
		}
		c.stop(0)
		if !right(c.nodes[1]) || !right(c.nodes[2]) {
			t.Error("with a node that fails the time is another one")
		}
	})
}
