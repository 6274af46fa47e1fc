package placement

import (
	"context"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/slots"
)

// This file reassigns replicas when nodes join, leave or stay down. It runs on the leader of the
// control group, whose slot map lists the nodes that should host each shard.
//
// The control leader changes the placement of replicas in the slot map (slots.Map.Place), one
// change at a time. It changes a shard's members only after the shard's leader has reported the
// previous change as complete, because each change copies the data and moves a vote.

// placeReplicas proposes the next placement change, if any, and removes nodes that have finished
// leaving.
func (w *FailureDetector) placeReplicas(ctx context.Context, m *slots.Map, now time.Time) {
	n := w.n
	if w.stillProbing(m, now) {
		return
	}
	place := m.Place
	if !n.ClusterMode() {
		// In plain mode, the first shard is on all nodes and is not placed. The map only follows
		// its elections, by recording its leader as its preferred primary.
		if ch := m.FollowFirst(); ch != nil {
			n.TryPropose(ctx, slots.Change{Members: ch})
			return
		}
		place = m.PlaceShards
	}
	ch := place(w.lost(m, now), w.progress(m), n.Options.Evens == nil || n.Options.Evens())
	if n.ClusterMode() {
		// A node in the role of a primary needs a shard to lead, even if it has no slots yet.
		if id := m.Homeless(ch); id != "" {
			n.Log.Info("creating a shard without slots for a primary", "node", id)
			n.TryPropose(ctx, slots.Change{Home: id})
			return
		}
	}
	if ch != nil {
		g := m.Groups[ch.Group]
		n.Log.Info("changing the placement of a shard's replicas", "group", ch.Group, "nodes", ch.Nodes, "before", g.Members, "leads", ch.Preferred)
		n.TryPropose(ctx, slots.Change{Members: ch})
		w.placed[ch.Group] = n.Map().Version
		return
	}
	for _, id := range m.NodeIDs() {
		if node := m.Nodes[id]; node.Leaving && !node.Drained && m.Holds(id) == 0 && w.without(m, id) {
			n.TryPropose(ctx, slots.Change{Remove: id})
		}
	}
}

// stillProbing reports whether a new control leader has yet to learn the state of some node. Until
// then, a dead node is not marked as failed and could be assigned replicas.
func (w *FailureDetector) stillProbing(m *slots.Map, now time.Time) bool {
	for id, node := range m.Nodes {
		if id != w.n.ID() && !node.Failed && w.health.lastContacts.last(id, w.n.ID()).IsZero() && now.Sub(w.seen[id]) <= w.n.Options.NodeTimeout {
			return true
		}
	}
	return false
}

// without reports whether no group depends on a node any more. In plain mode, the control group
// contains all nodes in the map, so it is enough that the node has no vote there. A node that only
// gives up its replicas and stays in the cluster ("drained") need not leave the control group.
func (w *FailureDetector) without(m *slots.Map, node string) bool {
	c := w.n.Control()
	counts := func(s raft.Server) bool {
		return string(s.ID) == node && (w.n.ClusterMode() || s.Suffrage == raft.Voter)
	}
	if c == nil || !m.Nodes[node].Stays && slices.ContainsFunc(c.Members(), counts) {
		return false
	}
	return !w.mayNeed(m, node)
}

// mayNeed reports whether a node without replicas in the map may still be a Raft member of a shard.
func (w *FailureDetector) mayNeed(m *slots.Map, node string) bool {
	standing := w.progress(m)
	return w.since.IsZero() || slices.ContainsFunc(m.GroupIDs(), func(id uint32) bool {
		st := standing(id)
		return !st.Known || slices.Contains(st.Removed, node)
	})
}

// lost returns the nodes that have been down long enough to be replaced. The time restarts with
// each new control leader.
func (w *FailureDetector) lost(m *slots.Map, now time.Time) map[string]bool {
	lost := map[string]bool{}
	if w.n.Options.ReplaceAfter == nil {
		return lost
	}
	limit := w.n.Options.ReplaceAfter()
	for id, seen := range w.seen {
		if seen.Before(w.since) {
			seen = w.since // As a follower, this node may not have contacted it for a long time.
		}
		if node := m.Nodes[id]; limit > 0 && node != nil && node.Failed && now.Sub(seen) > max(limit, w.n.Options.NodeTimeout) {
			lost[id] = true
		}
	}
	return lost
}

// progress returns the state of each shard, as its leader has reported it since the last placement
// change.
func (w *FailureDetector) progress(m *slots.Map) func(group uint32) slots.Progress {
	reports := w.placement.groupReports(m, func(group uint32) uint64 { return max(w.first, w.placed[group]) })
	return func(group uint32) slots.Progress {
		newest := reports[group]
		return slots.Progress{Known: newest.Term > 0, Settled: newest.Term > 0 && !newest.Moving, Removed: newest.Removed}
	}
}
