package placement

import (
	"context"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
)

// What a node that leaves gives to others before its replicas go: what it leads, and its vote in the control group.

// controlNodes returns the nodes that are to have a replica of the control group in the end: all but those that are about to be removed. They
// are members no longer than the map names them, or the others could miss their votes.
func controlNodes(m *slots.Map) []string {
	return slices.DeleteFunc(m.NodeIDs(), func(id string) bool { return isSpare(m, id) })
}

// ControlMembers is controlNodes with those that a data group may still have. One of them may lead it, and without the map would never give it away.
func (w *FailureDetector) ControlMembers(m *slots.Map) []string {
	return slices.DeleteFunc(m.NodeIDs(), func(id string) bool { return isSpare(m, id) && !w.mayNeed(m, id) })
}

// isSpare reports whether a node is to be removed, and the map gives it no replica any more.
func isSpare(m *slots.Map, id string) bool {
	node := m.Nodes[id]
	return node.Leaving && !node.Stays && m.Holds(id) == 0
}

// ReplaceControlVoters has others vote in the control group for nodes that are down or leave, so that the next failures find a majority.
func (p *Placement) ReplaceControlVoters(ctx context.Context, m *slots.Map, c *store.Replica) {
	if len(m.Nodes) <= 3 {
		return // all vote
	}
	without, idle := *m, false // with those marked as failed that leave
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

// IsLosingReplica reports whether this node leads a group of which it isn't to have a replica much longer.
func (p *Placement) IsLosingReplica(m *slots.Map, mg *slots.Group) bool {
	self := m.Nodes[p.n.ID()]
	return self != nil && self.Leaving || !slices.Contains(mg.Members, p.n.ID())
}

// TransferBeforeLeaving gives a group to a voter that stays, before this node's own replica leaves: who removes itself as the leader has the group
// wait for an election.
func (p *Placement) TransferBeforeLeaving(ctx context.Context, m *slots.Map, mg *slots.Group, g *store.Group) bool {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	for _, s := range g.Members() {
		node := m.Nodes[slots.NodeOf(string(s.ID))]
		if s.Suffrage != raft.Voter || node == nil || node.ID == p.n.ID() || node.Failed || node.Leaving || !slices.Contains(mg.Members, node.ID) {
			continue
		}
		if err := g.Transfer(ctx, string(s.ID), node.PeerAddr()); err != nil {
			p.n.Log.Debug("leadership transfer failed", "group", mg.ID, "to", node.ID, "error", err)
			continue
		}
		p.n.Log.Info("transferred leadership because this node is leaving", "group", mg.ID, "to", node.ID)
		return true
	}
	return false
}
