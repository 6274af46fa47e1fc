package node

import (
	"testing"
)

// TestOneMaster: of nodes that REPLICAOF has joined the one that leads says that it is the master, and the others that they are its
// replicas. The former master, too, takes writes as before.
func TestOneMaster(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		c := startAlone(t, 3)
		for _, n := range c.nodes {
			c.wait("it serves", func() bool { return !n.Startup.Loading() })
		}
		for _, n := range c.nodes[1:] {
			if err := invite(c.nodes[0], n); err != nil {
				t.Fatal(err)
			}
		}
		c.wait("three vote", func() bool { return c.nodes[0].Placement.Voters() == 3 && c.complete() })
		// oneMaster returns the node that says that it is the master, if it is the only one, and the others agree.
		oneMaster := func() *Node {
			var master *Node
			for _, n := range c.nodes {
				if n == nil {
					continue
				}
				if _, replica := n.Replication.Upstream(); !replica {
					if master != nil {
						return nil
					}
					master = n
				}
			}
			for _, n := range c.nodes {
				if n == nil || n == master || master == nil {
					continue
				}
				if up, _ := n.Replication.Upstream(); up.Primary == nil || up.Primary.ID != master.ID() || !up.Up {
					return nil
				}
			}
			return master
		}
		c.wait("the first is the master", func() bool { return oneMaster() == c.nodes[0] && len(c.nodes[0].Replication.Replicas()) == 2 })
		c.stop(0)
		c.wait("another one is", func() bool { return oneMaster() != nil })
		c.start(0)
		c.wait("the first is its replica", func() bool {
			m := oneMaster()
			return m != nil && m != c.nodes[0] && len(m.Replication.Replicas()) == 2
		})
		if c.nodes[0].Replication.IsReplica() {
			t.Error("the former master refuses writes")
		}
		if got, err := onNode(c.nodes[0], "set", "k", "v"); got != "+OK" || err != nil {
			t.Errorf("a write at the former master: %q %v", got, err)
		}
	})
}
