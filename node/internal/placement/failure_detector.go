package placement

import (
	"context"
	"slices"
	"strconv"
	"time"

	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
)

// FailureDetector runs on the control leader, the leader of the Raft group that stores the
// cluster's nodes and shards (the slot map). It marks unresponsive nodes as failed and assigns new
// replicas to shards that lack one.
type FailureDetector struct {
	n         core.MapWriter
	leaders   *core.Leaders
	health    *Health
	placement failureDetectorPlacement

	clock   store.RunningClock
	seen    map[string]time.Time // When each node last responded.
	greeted map[string]time.Time // When each node was last pinged.
	polled  core.Rotation        // When peers were last asked about each failed node.
	// The map version of each shard's last placement change. Reports that refer to older versions
	// are ignored. For a shard that is not in placed, first applies: the version at which this node
	// became control leader.
	placed map[uint32]uint64
	first  uint64
	since  time.Time // When this node became control leader, or zero.
}

// The methods of other parts that FailureDetector calls.
type (
	failureDetectorPlacement interface {
		replicasOf(m *slots.Map) int
		groupReports(m *slots.Map, since func(group uint32) uint64) map[uint32]groupReport
		agreedLevel(m *slots.Map) (level rules.Level, had bool)
	}
)

// NewFailureDetector returns the FailureDetector of a node.
func NewFailureDetector(n core.MapWriter, leaders *core.Leaders,
	health *Health, placement failureDetectorPlacement) *FailureDetector {
	return &FailureDetector{n: n, leaders: leaders, health: health, placement: placement,
		seen: map[string]time.Time{}, greeted: map[string]time.Time{},
		placed: map[uint32]uint64{}}
}

// Check proposes the next change of node states, placement or feature level, if this node is the
// control leader. Only the reconcile loop calls it.
func (w *FailureDetector) Check(ctx context.Context, m *slots.Map) {
	n := w.n
	c := n.Control()
	now := time.Now()
	// Time during which this process was suspended does not count against other nodes.
	w.clock.Longest = max(n.SilenceTimeout()/8, 4*core.ReconcileInterval)
	_, lost := w.clock.Passed(now)
	for id, at := range w.seen {
		if w.seen[id] = at.Add(lost); w.seen[id].After(now) {
			w.seen[id] = now
		}
	}
	if c == nil || c.Serving() == 0 {
		clear(w.seen)
		clear(w.greeted)
		clear(w.placed)
		w.first, w.since = m.Version, time.Time{}
		return
	}
	if w.since.IsZero() {
		w.first, w.since = n.Map().Version, now // m may predate this node's leadership.
	}
	w.health.lastContacts.keep(m.Nodes)
	w.polled.Keep(func(id string) bool { return m.Nodes[id] != nil })
	for _, id := range m.NodeIDs() {
		node := m.Nodes[id]
		if failed := w.failed(m, node, now); failed != node.Failed {
			n.Log.Info("node state", "node", id, "failed", failed)
			n.TryPropose(ctx, slots.Change{Failed: &slots.Failed{Node: id, Failed: failed}})
			return
		}
	}
	if !n.ClusterMode() && w.addReplica(ctx, m) {
		return
	}
	if n.Sharded() && rules.OrFirst(m.Level).Has(rules.MovesSlots) {
		w.placeReplicas(ctx, m, now)
	} else if n.ClusterMode() && w.addReplica(ctx, m) {
		return
	}
	w.raiseLevel(ctx, m)
}

// addReplica proposes a replica for a shard that lacks one, and reports whether it has done so.
func (w *FailureDetector) addReplica(ctx context.Context, m *slots.Map) bool {
	n := w.n
	for _, id := range m.GroupIDs() {
		g := m.Groups[id]
		if len(g.Members) >= w.placement.replicasOf(m) || !n.ClusterMode() && id != core.PlainGroup {
			continue
		}
		if add := fewestReplicas(m, g); add != "" {
			n.Log.Info("adding a replica to a shard", "group", strconv.Itoa(int(id)), "node", add)
			n.TryPropose(ctx, slots.Change{Members: &slots.Members{Group: id, Nodes: append(slices.Clone(g.Members), add)}})
			return true
		}
	}
	return false
}

// failed reports whether a node has been unreachable for too long. A node whose process has not
// exited may only be busy, so it gets more time, especially if its connection is still open.
func (w *FailureDetector) failed(m *slots.Map, node *slots.Node, now time.Time) bool {
	n, id := w.n, node.ID
	if id == n.ID() {
		w.seen[id] = now
		return false
	}
	if c := n.Control(); c != nil && c.Hears(id) {
		w.health.lastContacts.add(id, n.ID())
	} else if now.Sub(w.greeted[id]) >= core.ReconcileInterval {
		w.greeted[id] = now
		w.health.ping(node)
	}
	if w.seen[id].IsZero() {
		w.seen[id] = now // Start the full timeout now. Any contact is from an earlier term.
	} else if at := w.health.lastContacts.last(id, n.ID()); at.After(w.seen[id]) {
		w.seen[id] = at
	}
	limit := n.Options.NodeTimeout
	if n.Mux.Up(id) {
		limit *= 3
	}
	if w.leaders.ExitTime(id).IsZero() {
		limit = max(limit, n.SilenceTimeout())
	}
	silent := now.Sub(w.seen[id])
	// Ask the peers early, so that their responses arrive before the timeout.
	if silent > n.Options.NodeTimeout/2 && w.health.reachedByOthers(m, id, !node.Failed || w.pollsAgain(id)) && silent > limit {
		w.seen[id] = now.Add(-limit) // It fails as soon as the peers cannot reach it either.
		return false
	}
	// A new leader trusts the map until the node responds.
	return silent > limit || node.Failed && w.health.lastContacts.last(id, n.ID()).Before(w.since)
}

// pollEvery is how often peers are asked about a failed node. The leader usually notices its return
// first.
const pollEvery = 3 * time.Second

func (w *FailureDetector) pollsAgain(id string) bool {
	return len(w.polled.Next([]string{id}, 1, func(string) time.Duration { return pollEvery })) > 0
}

// fewestReplicas returns the live node with the fewest replicas among those that have never been
// members of g, or "".
func fewestReplicas(m *slots.Map, g *slots.Group) string {
	load := map[string]int{}
	for _, other := range m.Groups {
		for _, id := range other.Members {
			load[id]++
		}
	}
	best := ""
	for _, id := range m.NodeIDs() {
		if m.Nodes[id].Failed || slices.Contains(g.Members, id) || slices.Contains(g.Removed, id) {
			continue
		}
		if best == "" || load[id] < load[best] {
			best = id
		}
	}
	return best
}
