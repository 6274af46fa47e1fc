package placement

import (
	"context"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/slots"
)

// The leader of the control group has the map say where replicas are to be (slots.Map.Place), one change after the other. It changes
// a group's members only when that group's leader has reported that it is through with the last change: each is a copy of the
// data, and the vote that it moves must have arrived.

// placeReplicas makes the next change, if there is one, and removes nodes from the map that have left.
func (w *FailureDetector) placeReplicas(ctx context.Context, m *slots.Map, now time.Time) {
	n := w.n
	if w.looksStill(m, now) {
		return
	}
	place := m.Place
	if !n.ClusterMode() {
		if ch := m.FollowFirst(); ch != nil {
			n.TryPropose(ctx, slots.Change{Members: ch})
			return
		}
		place = m.PlaceShards
	}
	ch := place(w.lost(m, now), w.progress(m), n.Options.Evens == nil || n.Options.Evens())
	if n.ClusterMode() {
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

// looksStill reports whether a new leader of the control group hasn't found out yet about each node whether it answers. Until then those
// that are gone don't count as failed, and would get replicas that nobody could fill.
func (w *FailureDetector) looksStill(m *slots.Map, now time.Time) bool {
	for id, node := range m.Nodes {
		if id != w.n.ID() && !node.Failed && w.health.lastContacts.last(id, w.n.ID()).IsZero() && now.Sub(w.seen[id]) <= w.n.Options.NodeTimeout {
			return true
		}
	}
	return false
}

// without reports whether all groups do without a node: none counts on a replica there any more. In plain mode the control group has all nodes of the
// map, so there it is enough that the node has no vote.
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

// mayNeed reports whether a node, to which the map gives no replica, may still be a member of a data group.
func (w *FailureDetector) mayNeed(m *slots.Map, node string) bool {
	standing := w.progress(m)
	return w.since.IsZero() || slices.ContainsFunc(m.GroupIDs(), func(id uint32) bool {
		st := standing(id)
		return !st.Known || slices.Contains(st.Removed, node)
	})
}

// lost returns the nodes that have been away for so long that others take their places. The time counts from when this node has begun
// to look: another leader of the control group gives them all of it again.
func (w *FailureDetector) lost(m *slots.Map, now time.Time) map[string]bool {
	lost := map[string]bool{}
	if w.n.Options.ReplaceAfter == nil {
		return lost
	}
	limit := w.n.Options.ReplaceAfter()
	for id, seen := range w.seen {
		if seen.Before(w.since) {
			seen = w.since // as a follower this node may have had nothing to say to it for long
		}
		if node := m.Nodes[id]; limit > 0 && node != nil && node.Failed && now.Sub(seen) > max(limit, w.n.Options.NodeTimeout) {
			lost[id] = true
		}
	}
	return lost
}

// progress returns how far the groups have got, by what their leaders have reported since their members last changed.
func (w *FailureDetector) progress(m *slots.Map) func(group uint32) slots.Progress {
	reports := w.placement.groupReports(m, func(group uint32) uint64 { return max(w.first, w.placed[group]) })
	return func(group uint32) slots.Progress {
		newest := reports[group]
		return slots.Progress{Known: newest.Term > 0, Settled: newest.Term > 0 && !newest.Moving, Removed: newest.Removed}
	}
}
