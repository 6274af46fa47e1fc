package placement

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
)

// A node is leaving while an operator drains it or removes it from the cluster. It gives up its
// leaderships before it loses its replicas. Before it is removed, it also gives up its vote in the
// control group, the Raft group that stores the slot map. Its departure then leaves no group
// without a leader or a majority.

// controlNodes returns the final members of the control group: all nodes except those about to be
// removed. Those must leave the group before they leave the map, or the group could still depend on
// their votes.
func controlNodes(m *slots.Map) []string {
	return slices.DeleteFunc(m.NodeIDs(), func(id string) bool { return isSpare(m, id) })
}

// ControlMembers is like controlNodes, but includes nodes that may still be members of a shard.
// Such a node may lead the shard, and without map updates it would never transfer leadership.
func (w *FailureDetector) ControlMembers(m *slots.Map) []string {
	return slices.DeleteFunc(m.NodeIDs(), func(id string) bool { return isSpare(m, id) && !w.mayNeed(m, id) })
}

// isSpare reports whether a node is being removed and has no replicas left in the map.
func isSpare(m *slots.Map, id string) bool {
	node := m.Nodes[id]
	return node.Leaving && !node.Stays && m.Holds(id) == 0
}

// ReplaceControlVoters moves control group votes away from failed and leaving nodes, so that the
// group survives further failures.
func (p *Placement) ReplaceControlVoters(ctx context.Context, m *slots.Map, c *store.Replica) {
	if len(m.Nodes) <= 3 {
		return // All nodes vote.
	}
	without, idle := *m, false // A copy of the map in which leaving nodes count as failed.
	without.Nodes = map[string]*slots.Node{}
	for id, node := range m.Nodes {
		as := *node
		as.Failed = node.Failed || node.Leaving
		idle = idle || as.Failed
		without.Nodes[id] = &as
	}
	if idle {
		p.ReconcileVoters(ctx, &without, c, p.n.ID())
	}
}

// IsLosingReplica reports whether this node is about to lose its replica of a shard.
func (p *Placement) IsLosingReplica(m *slots.Map, mg *slots.Group) bool {
	self := m.Nodes[p.n.ID()]
	return self != nil && self.Leaving || !slices.Contains(mg.Members, p.n.ID())
}

// TransferBeforeLeaving transfers leadership to a voter that stays. It returns true if it has succeeded,
// or will once a voter has applied the log. If a leader removed itself, the shard would have to wait for
// an election, and then for that voter.
func (p *Placement) TransferBeforeLeaving(ctx context.Context, m *slots.Map, mg *slots.Group, g *store.Group) (pending bool) {
	for _, s := range g.Members() {
		node := m.Nodes[slots.NodeOf(string(s.ID))]
		if s.Suffrage != raft.Voter || node == nil || node.ID == p.n.ID() || node.Failed || node.Leaving || !slices.Contains(mg.Members, node.ID) {
			continue
		}
		attempt, cancel := context.WithTimeout(ctx, p.n.Allowing(2*time.Second))
		err := g.Transfer(attempt, string(s.ID), node.PeerAddr())
		if cancel(); err != nil {
			pending = pending || errors.Is(err, store.ErrApplying)
			p.n.Log.Debug("leadership transfer failed", "group", mg.ID, "to", node.ID, "error", err)
			continue
		}
		p.n.Log.Info("transferred leadership because this node is leaving", "group", mg.ID, "to", node.ID)
		return true
	}
	return pending
}
