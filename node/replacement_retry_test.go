package node

import (
	"context"
	"sync/atomic"
	"testing"

	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/node/internal/membership"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
)

// TestReplacementAnswerLost checks that a new node replaces a member, with its role, even if the
// cluster has added it in an attempt whose responses were all lost.
func TestReplacementAnswerLost(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		c := startMet(t, 3)
		cluster, primary := c.nodes[0].Map().Cluster, c.nodes[0].ID()
		if err := c.nodes[2].Removal.ReplicateNode(t.Context(), primary); err != nil {
			t.Fatal(err)
		}
		for i := range c.nodes {
			c.stop(i)
		}
		c.wipe(2)
		c.start(2)
		added := c.nodes[2]
		c.wait("the new node serves alone", func() bool { return added.Map().Cluster != "" && added.Groups()[1] != nil })
		unlock := added.core.LockMembership() // Delays the first attempt.
		var responds atomic.Bool
		for i := range 2 {
			c.start(i)
			n := c.nodes[i]
			n.core.Mux.Handle(core.SvcJoin, func(ctx context.Context, from string, req []byte) ([]byte, error) {
				answer, err := membership.ServeJoinForTest(&n.Bootstrap, ctx, from, req)
				if err != nil || responds.Load() {
					return answer, err
				}
				return nil, store.ErrUncertain
			})
		}
		unlock()
		c.wait("the cluster lists the node", func() bool { return c.nodes[0].Map().Nodes[added.ID()] != nil })
		added.core.LockMembership()() // Waits for the end of the attempt.
		responds.Store(true)
		c.wait("the node joins", func() bool { return added.core.CurrentCluster() == cluster })
		c.one()
		c.wait("it has the old node's role", func() bool { return c.nodes[0].Map().Nodes[added.ID()].Of == primary })
	})
}

// TestReplacementEndsUpgrade replaces the last node that holds the feature level back. The join
// entry does not carry the role over yet, but the new node already finds a level at which it would.
func TestReplacementEndsUpgrade(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		c := startMetAt(t, 3, rules.InheritedRoles-1)
		primary := c.nodes[0].ID()
		if err := c.nodes[2].Removal.ReplicateNode(t.Context(), primary); err != nil {
			t.Fatal(err)
		}
		for i := range c.nodes {
			c.stop(i)
			c.opts[i].MaxLevel = nil
		}
		c.wipe(2)
		for i := range 2 {
			c.start(i)
			n := c.nodes[i]
			n.core.Mux.Handle(core.SvcJoin, func(ctx context.Context, from string, req []byte) ([]byte, error) {
				answer, err := membership.ServeJoinForTest(&n.Bootstrap, ctx, from, req)
				if err != nil {
					return nil, err
				}
				return answer, n.core.ProposeRetry(ctx, slots.Change{Version: rules.InheritedRoles, Level: rules.InheritedRoles})
			})
		}
		c.wait("all probes name the role", func() bool {
			return len(c.nodes[0].Map().ReplicasOf(primary)) == 1 && len(c.nodes[1].Map().ReplicasOf(primary)) == 1
		})
		c.start(2)
		c.wait("it has the old node's role", func() bool {
			added := c.nodes[0].Map().Nodes[c.nodes[2].ID()]
			return added != nil && added.Of == primary
		})
	})
}
