package node

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/quorate/quorate/node/internal/membership"
	"github.com/quorate/quorate/slots"
)

// pairs makes two clusters of two nodes, each a master with half of the slots and its replica.
func pairs(t *testing.T) *cluster {
	t.Helper()
	c := startLone(t, 4)
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	for i, its := range []slots.Range{{First: 0, Last: 8191}, {First: 8192, Last: 16383}} {
		master, replica := c.nodes[2*i], c.nodes[2*i+1]
		if err := master.Slots.AddSlots(ctx, []slots.Range{its}); err != nil {
			t.Fatal(err)
		}
		if err := meet(replica, master.core.Options.Self.PeerAddr()); err != nil {
			t.Fatal(err)
		}
		c.wait("the replica knows its master", func() bool { return replica.Map().Nodes[master.ID()] != nil })
		if err := replica.Removal.ReplicateNode(ctx, master.ID()); err != nil {
			t.Fatal(err)
		}
	}
	return c
}

// TestClustersMeet: two clusters without keys become one, also if they meet each other at the same moment. Nodes keep their IDs, and pairs their
// slots: a replica may have taken over meanwhile.
func TestClustersMeet(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		for _, both := range []bool{false, true} {
			c := pairs(t)
			var ids []string
			for _, n := range c.nodes {
				ids = append(ids, n.ID())
			}
			done := make(chan error, 2)
			go func() { done <- meet(c.nodes[2], c.nodes[0].core.Options.Self.PeerAddr()) }()
			if both {
				go func() { done <- meet(c.nodes[0], c.nodes[2].core.Options.Self.PeerAddr()) }()
			} else {
				done <- nil
			}
			for range 2 {
				if err := <-done; err != nil {
					t.Fatal(err)
				}
			}
			c.one()
			c.wait("each pair is a master with its slots and a replica", func() bool {
				m := c.nodes[0].Map()
				for i, slot := range []int{0, 16383} {
					g := m.Serving(slot)
					if g == nil || len(m.RangesOf(g.ID)) != 1 || slots.Count(m.RangesOf(g.ID)) != 8192 {
						return false
					}
					one, other := m.Nodes[ids[2*i]], m.Nodes[ids[2*i+1]]
					if one == nil || other == nil || !(g.Preferred == one.ID && other.Of == one.ID || g.Preferred == other.ID && one.Of == other.ID) {
						return false
					}
				}
				return true
			})
		}
	})
}

// TestAllNodesOfClustersMeet sends CLUSTER MEET to every node of two clusters at once. Each node must
// keep its slots.
func TestAllNodesOfClustersMeet(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		c := startLone(t, 4)
		for i, n := range c.nodes {
			err := n.Slots.AddSlots(t.Context(), []slots.Range{{First: 4096 * i, Last: 4096*i + 4095}})
			if i%2 == 1 {
				err = errors.Join(err, meet(n, c.nodes[i-1].core.Options.Self.PeerAddr()))
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		c.wait("each pair serves its slots", func() bool {
			return !slices.ContainsFunc(c.nodes, func(n *Node) bool { _, served := n.Map().Assigned(); return served != 8192 })
		})
		var all sync.WaitGroup
		for i, n := range c.nodes {
			addr := c.opts[(i+2)%4].Self.PeerAddr()
			all.Go(func() {
				if err := n.Join.Meet(t.Context(), addr); err != nil {
					t.Error(err)
				}
			})
		}
		all.Wait()
		c.one()
		c.wait("all slots are served", func() bool { _, served := c.nodes[0].Map().Assigned(); return served == 16384 })
	})
}

// TestClustersWithKeysMeet: the cluster without keys ends, whoever was asked, and of two with keys neither does.
func TestClustersWithKeysMeet(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		for _, keys := range [][]string{{"a"}, {"b"}, {"a", "b"}} { // slots 15495 and 3300
			c := pairs(t)
			for _, key := range keys {
				c.wait("a key is written", func() bool { r, err := c.do("SET", key, "1"); return err == nil && r == "+OK\r\n" })
			}
			err := meet(c.nodes[2], c.nodes[0].core.Options.Self.PeerAddr())
			if len(keys) == 1 {
				c.one()
			} else if err == nil || len(c.nodes[0].Map().Nodes) != 2 || len(c.nodes[2].Map().Nodes) != 2 {
				t.Errorf("two clusters with keys have met: %v", err)
			}
			for _, key := range keys {
				c.wait(key+" is there", func() bool { r, err := c.do("GET", key); return err == nil && r == "$1\r\n1\r\n" })
			}
		}
	})
}

// TestLastNodeWaitsWhenInvited checks that the last node of a cluster that is ending stays until
// the others have left, even if the other cluster invites it. They learn from it that they may go.
func TestLastNodeWaitsWhenInvited(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		c := startLone(t, 3)
		last, other, slow := c.nodes[0], c.nodes[1], c.nodes[2]
		c.stop(2)
		membership.AddDepartedForTest(&last.Join, slow.ID(), slow.core.Options.Self.PeerAddr())
		invitation, err := json.Marshal(Invitation{PeerAddr: other.core.Options.Self.PeerAddr(), Cluster: other.Map().Cluster})
		if err != nil {
			t.Fatal(err)
		}
		c.wait("the invitation is answered", func() bool {
			_, err = membership.ServeInviteForTest(&last.Join, t.Context(), other.ID(), invitation)
			return !errors.Is(err, membership.ErrJoiningForTest)
		})
		if !errors.Is(err, membership.ErrNotYetForTest) {
			t.Fatalf("before the other node has left: %v", err)
		}
		c.start(2) // It belongs to another cluster.
		c.wait("the invitation is accepted", func() bool {
			_, err := membership.ServeInviteForTest(&last.Join, t.Context(), other.ID(), invitation)
			return err == nil
		})
	})
}
