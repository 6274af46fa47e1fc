package node

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/quorate/quorate/node/datadir"
	"github.com/quorate/quorate/node/internal/membership"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots"
)

// startMet starts nodes without configured peers and joins them with CLUSTER MEET.
func startMet(t *testing.T, n int) *cluster { return startMetAt(t, n, rules.Newest) }

// startMetAt is like startMet for nodes that are limited to a feature level.
func startMetAt(t *testing.T, n int, level rules.Level) *cluster {
	c := startClusterWith(t, n, func(_ int, o *Options) {
		o.InitialNodes, o.NodeTimeout = nil, 700*time.Millisecond
		o.MaxLevel = func() rules.Level { return level }
	})
	c.wait("each is a cluster of one", func() bool { return !slices.ContainsFunc(c.nodes, func(n *Node) bool { return n.Map().Cluster == "" }) })
	for _, other := range c.nodes[1:] {
		if err := meet(other, c.nodes[0].core.Options.Self.PeerAddr()); err != nil {
			t.Fatal(err)
		}
	}
	c.one()
	c.wait("all slots served", c.serves)
	c.wait("every group has its replicas", func() bool { return c.nodes[0].Placement.Redundancy().Complete })
	return c
}

// wipe stops a node and discards its data.
func (c *cluster) wipe(i int) {
	c.stop(i)
	c.opts[i].Dir = c.t.TempDir()
}

// refuses waits until a node replies to clients with an error.
func (c *cluster) refuses(i int, why string) {
	c.t.Helper()
	c.wait("node "+c.opts[i].Self.Addr()+" says: "+why, func() bool {
		g, reply := c.nodes[i].Router.Route(0)
		return g == nil && strings.HasPrefix(reply, "CLUSTERDOWN") && strings.Contains(reply, why)
	})
}

// TestLostDiskOfAddedNode checks that a wiped node without configured peers replaces its former
// self and never serves alone.
func TestLostDiskOfAddedNode(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		c := startMet(t, 3)
		keys := c.fill(20)
		if err := c.nodes[1].Removal.ReplicateNode(t.Context(), c.nodes[2].ID()); err != nil {
			t.Fatal(err)
		}
		old, cluster := c.nodes[2].ID(), c.nodes[2].Map().Cluster
		c.wipe(2)
		c.start(2)
		c.wait("the new node has the place of the old one", func() bool {
			if own := c.nodes[2].core.CurrentCluster(); own != "" && own != cluster {
				t.Fatal("the new node has founded a cluster of its own")
			}
			m := c.nodes[0].Map()
			return m.Nodes[old] == nil && m.Nodes[c.nodes[2].ID()] != nil
		})
		c.one()
		c.wait("it has the replica of the old one", func() bool { return c.nodes[0].Map().Nodes[c.nodes[1].ID()].Of == c.nodes[2].ID() })
		for k := range keys {
			c.has(k)
		}
	})
}

// TestLostDiskWhileOthersRestart checks that a restarted node probes even without a leader or slot
// map, and that the wiped node waits for the cluster.
func TestLostDiskWhileOthersRestart(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		c := startMet(t, 3)
		cluster := c.nodes[0].core.CurrentCluster()
		c.wipe(2)
		c.stop(0)
		c.stop(1)
		c.start(1)
		<-membership.CheckedForTest(&c.nodes[1].Replacement) // Wait for its startup probes.
		c.start(2)
		c.wait("the new node was called", func() bool { _, called, _ := membership.LastProbeForTest(&c.nodes[2].Replacement); return called })
		if own := c.nodes[2].core.CurrentCluster(); own != "" {
			t.Fatal("the new node has founded a cluster of its own")
		}
		c.start(0)
		c.wait("the new node has joined", func() bool { return c.nodes[2].core.CurrentCluster() == cluster })
		c.one()
	})
}

// TestCalledLate checks that a node probed after creating its own cluster joins if it is empty, and
// otherwise keeps its data and rejects clients.
func TestCalledLate(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		c := startMet(t, 3)
		cluster := c.nodes[0].Map().Cluster
		for _, written := range []bool{false, true} {
			for i := range c.nodes {
				c.stop(i)
			}
			c.wipe(2)
			c.start(2)
			c.wait("the new node serves alone", func() bool { return c.nodes[2].Map().Cluster != "" && c.nodes[2].Groups()[1] != nil })
			if written {
				c.wait("a write", func() bool { _, err := onNode(c.nodes[2], "SET", "k", "vk"); return err == nil })
			}
			c.start(0)
			c.start(1)
			if !written {
				c.wait("it joins", func() bool { return c.nodes[2].core.CurrentCluster() == cluster })
				c.one()
				continue
			}
			c.refuses(2, "at the address of a member")
			c.stop(2)
			c.stop(0)
			c.stop(1)
			c.start(2)
			c.refuses(2, "at the address of a member") // No node probes it now.
			c.stop(2)
			if err := os.Remove(filepath.Join(c.opts[2].Dir, datadir.DisplacedFile)); err != nil {
				t.Fatal(err)
			}
			c.start(2)
			c.wait("its keys are there", func() bool { r, err := onNode(c.nodes[2], "GET", "k"); return err == nil && strings.Contains(r, "vk") })
		}
	})
}

// TestRemovedAndBegunAnew checks that a new node at a removed node's address, which clients may
// still use, starts without slots and can be added.
func TestRemovedAndBegunAnew(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		c := startMet(t, 3)
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		defer cancel()
		if err := c.nodes[0].Removal.Forget(ctx, c.nodes[2].ID(), false); err != nil {
			t.Fatal(err)
		}
		c.wait("it is removed", func() bool { return len(c.nodes[0].Map().Nodes) == 2 && len(c.nodes[1].Map().Nodes) == 2 })
		c.wipe(2)
		c.start(2)
		c.wait("it is alone", func() bool { return c.nodes[2].Map().Cluster != "" })
		c.wait("it has no slots", func() bool { // On a busy machine, the probe can be late.
			assigned, _ := c.nodes[2].Map().Assigned()
			return assigned == 0 && c.nodes[2].Map().Claimed
		})
		if err := meet(c.nodes[0], c.nodes[2].core.Options.Self.PeerAddr()); err != nil {
			t.Fatal(err)
		}
		c.one()
	})
}

// TestHearsLateToHaveNoSlots checks the same for an unused node that is already serving.
func TestHearsLateToHaveNoSlots(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		c := startLone(t, 1)
		n := c.nodes[0]
		id, at := n.ID(), n.core.Options.Self.PeerAddr()
		c.wait("it serves", func() bool { return n.Groups()[1] != nil && n.Groups()[1].Serving() != 0 })
		membership.YieldToProbeForTest(&n.Replacement, membership.ProbeRequestForTest{Cluster: datadir.NewID(), Node: datadir.NewID(), At: at, Place: membership.ProbeTargetForTest{Addr: at, Left: true}, Majority: true})
		c.wait("it has no slots", func() bool { m := n.Map(); assigned, _ := m.Assigned(); return m.Claimed && assigned == 0 })
		c.wait("it can join others", func() bool { return n.Join.IsEmptyAndAlone() && n.ID() == id && len(n.Groups()) == 1 })
	})
}

// TestOldNodesReturn checks that a returning majority of a superseded cluster does not serve, and
// that wiped nodes join the new cluster whichever node they contact first.
func TestOldNodesReturn(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		c := startCluster(t, 3)
		c.wait("all slots served", c.serves)
		keys := c.fill(10)
		c.wait("all have everything", func() bool { return c.nodes[0].Placement.Redundancy().Complete })
		for i := range c.nodes {
			c.stop(i)
		}
		if _, err := c.recover(-1, 2); err != nil {
			t.Fatal(err)
		}
		c.start(2)
		c.wait("it serves alone", c.serves)
		cluster := c.nodes[2].Map().Cluster
		c.start(0)
		c.start(1)
		for i := range 2 {
			c.wait("an old node is displaced", func() bool {
				if g, _ := c.nodes[i].Router.Route(0); g != nil {
					t.Fatal("an old node serves beside the new cluster")
				}
				return c.nodes[i].core.Refusal() != ""
			})
			c.refuses(i, "was recovered")
		}
		for i := range 2 {
			c.wipe(i)
			c.start(i) // Node 1 is still there with old data when node 0 asks.
			c.wait("a wiped node joins the new cluster", func() bool { return c.nodes[i].core.CurrentCluster() == cluster })
		}
		c.one()
		for k := range keys {
			c.has(k)
		}
		if m := c.nodes[2].Map(); len(m.Supersedes) != 1 || len(m.Supersedes[0].At) != 0 {
			t.Errorf("it still calls at %+v", m.Supersedes)
		}
	})
}

// TestOldPlainNodesReturn checks the same in plain mode, and that a superseded node's data is not
// discarded by accident.
func TestOldPlainNodesReturn(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		c := startClusterWith(t, 3, func(_ int, o *Options) { o.Plain = true })
		c.wait("a write", func() bool { _, err := onNode(c.nodes[0], "SET", "k", "vk"); return err == nil })
		c.wait("the survivor has the key", func() bool { return valueAt(c.nodes[2], "k") == "vk" })
		c.wait("all have everything", func() bool { return c.nodes[0].Placement.Redundancy().Complete })
		for i := range c.nodes {
			c.stop(i)
		}
		if _, err := c.recover(-1, 2); err != nil {
			t.Fatal(err)
		}
		c.start(2)
		c.wait("it serves alone", func() bool { r, err := onNode(c.nodes[2], "GET", "k"); return err == nil && strings.Contains(r, "vk") })
		c.start(0)
		c.start(1)
		for i := range 2 {
			c.wait("an old node is displaced", func() bool { return c.nodes[i].core.Refusal() != "" })
			if g, why := c.nodes[i].Router.Route(0); g != nil || !strings.Contains(why, "was recovered") {
				t.Errorf("clients hear: %s", why)
			}
		}
		n := c.nodes[1]
		to := Invitation{PeerAddr: c.nodes[2].core.Options.Self.PeerAddr(), Cluster: c.nodes[2].Map().Cluster}
		if err := n.Join.Accept(t.Context(), to); err == nil || !strings.Contains(err.Error(), "is not serving") {
			t.Errorf("it gives up its data: %v", err)
		}
	})
}

// TestPlainMembersAreCalled checks that a plain-mode node that restarts alone, without a slot map,
// probes the others on their client ports.
func TestPlainMembersAreCalled(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		var called sync.Map
		c := startClusterWith(t, 3, func(i int, o *Options) {
			// The node assumes that all members have the same offset between their ports. Peer ports are not
			// consecutive if other tests allocate ports at the same time.
			o.InitialNodes = slices.Clone(o.InitialNodes)
			for j := range o.InitialNodes {
				o.InitialNodes[j].Port = o.InitialNodes[j].PeerPort - 1000
			}
			o.Self, o.Plain = o.InitialNodes[i], true
			o.CallMissed = func(_ context.Context, member, _ slots.Node) error {
				called.Store(member.Addr(), true)
				return nil
			}
		})
		c.wait("every group has its replicas", func() bool { return c.nodes[0].Placement.Redundancy().Complete })
		c.wait("all nodes are at a level with probes", func() bool { return c.atLevel(rules.Newest) })
		for i := range c.nodes {
			c.stop(i)
		}
		called.Clear()
		c.start(1)
		c.wait("both are called", func() bool {
			_, first := called.Load(c.opts[0].Self.Addr())
			_, last := called.Load(c.opts[2].Self.Addr())
			return first && last
		})
	})
}
