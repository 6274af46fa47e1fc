package node

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/node/internal/migration"
	"github.com/quorate/quorate/node/internal/placement"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
)

// The reconcile loop brings this node in line with the slot map and reports local state back to it.
// It runs after every change and a few times a second. Each step does a small amount of work, and
// the next round retries whatever failed.

func (n *Node) reconcileLoop() {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	w := placement.NewFailureDetector(n.core, n.leaders, &n.Health, &n.Placement)
	o := placement.NewQuorumMonitor(n.core.Core, n.leaders, &n.Health, n.Removal.RejoinIfRemoved)
	for calls := false; ; {
		rarely := core.QuietInterval
		// A new node waits only briefly for probes, and leader hints expire just as fast.
		if calls || !o.LeaderlessSince().IsZero() {
			rarely = core.ReconcileInterval
		}
		next, changed := n.Pace.Next(core.ReconcileInterval, rarely)
		select {
		case <-n.core.Stop:
			return
		case <-n.core.Woken():
		case <-changed:
		case <-next:
		}
		calls = false
		o.Check()
		n.Removal.CheckRemoved(o.LeaderlessSince())
		if n.core.Removed() {
			n.replicas.CloseRemoved()
			continue
		}
		m := n.Map()
		if m.Cluster == "" {
			// A restarted node learns the map only when there is a leader.
			calls = n.Replacement.ProbeMissing(m)
			continue
		}
		if err := n.core.RaiseLevel(m.Cluster, m.Level); err != nil {
			n.core.Log.Warn("cannot record the new feature level: entries are still written at the previous level", "error", err)
		}
		n.Memory.UpdateLimitScope(n.Settings.SettingsRevision())
		n.Memory.WarnOfGroupMemory(m)
		if witness, data := n.Placement.ReconcileRole(ctx, m); witness {
			n.Placement.RunWitness(m)
		} else if data {
			n.runReplicas(m)
		}
		n.Placement.ReconcileRecoveries(m)
		n.reportLeaders(ctx, m)
		// Clients cannot be redirected to a node that is not in the map.
		if n.Leadership.HasLeft() || m.Nodes[n.ID()] == nil {
			n.leadNothing(ctx)
			continue
		}
		n.Leadership.ObserveLeaders(m)
		n.leadGroups(ctx, m)
		n.leadControl(ctx, m, w)
		n.Placement.LeadAsWitness(ctx, m)
		n.Moves.ReconcileSlots(m)
		n.swaps.FinishSwap(m)
		n.Forwarder.FollowLibraries()
		calls = n.Replacement.ProbeMissing(m)
		n.Health.TransferIfDiskFull(ctx, m)
		n.Health.TransferIfDiskSlow(ctx, m)
		w.Check(ctx, m)
	}
}

// runReplicas starts the replicas that the map gives this node, and stops and deletes those it has
// taken away.
func (n *Node) runReplicas(m *slots.Map) {
	n.replicas.Reconcile(m, n.Removal.ReleasedGroups(m), n.beginnings(m))
}

// beginnings returns the shards for which this node may create a replica. An empty replica can
// vote, so it must not be created from an old map that has since been changed. Only a map that the
// control leader confirms as the newest counts. Reopening an existing replica needs no
// confirmation.
func (n *Node) beginnings(m *slots.Map) map[uint32]bool {
	id := n.core.Identity()
	if !slices.ContainsFunc(m.GroupIDs(), func(group uint32) bool { return !id.Groups[group] && n.replicas.ShouldHave(&id, m, group) }) {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), n.core.Allowing(time.Second))
	defer cancel()
	version, ok := n.core.NewestVersion(ctx)
	if !ok || !core.Poll(ctx, func() bool { return n.Map().Version >= version }) {
		return nil
	}
	newest, begins := n.Map(), map[uint32]bool{}
	for id, g := range newest.Groups {
		if slices.Contains(g.Members, n.ID()) && m.Groups[id] != nil && g.Life(n.ID()) == m.Groups[id].Life(n.ID()) {
			begins[id] = true
		}
	}
	return begins
}

// bringUpToDate proposes the slots from the map and the configured encoding thresholds to a shard
// that this node has begun to lead.
func (n *Node) bringUpToDate(g *store.Group, group uint32) error {
	var ops []fsm.Op
	hidden := -1
	g.View(func(m *fsm.Machine) {
		hidden = m.Databases.Hidden(m.Keyspace())
		have, at := m.Owned()
		if have != nil || n.core.Sharded() {
			want, epoch := migration.SlotsOf(n.Map(), group)
			// Sealed slots may have a new owner that this map does not show yet. Package migration
			// resolves them.
			if want != nil && at <= epoch && (have == nil || *have != *want) {
				ops = append(ops, fsm.Own(want, epoch)...)
			}
		}
		ops = append(ops, n.Settings.LimitOps(m)...)
	})
	if hidden >= 0 {
		n.core.Log.Warn("there are keys in databases that clients cannot select, "+
			"because databases or cluster-databases was lowered", "group", group, "highest", hidden)
	}
	if len(ops) == 0 {
		return nil
	}
	slices.SortFunc(ops, func(a, b fsm.Op) int {
		return strings.Compare(string(a.Args[0])+string(a.Args[1]), string(b.Args[0])+string(b.Args[1]))
	})
	return g.Propose(&fsm.Unit{Ops: ops})
}

// reportLeaders records this node in the slot map as the leader of the shards that it leads.
func (n *Node) reportLeaders(ctx context.Context, m *slots.Map) {
	for id, g := range n.Groups() {
		term := g.Serving()
		mg := m.Groups[id]
		if term == 0 || mg == nil || mg.Leader == n.ID() && mg.Term == term {
			continue
		}
		n.core.TryPropose(ctx, slots.Change{Leader: &slots.Leader{Group: id, Node: n.ID(), Term: term}})
	}
}

// leadGroups does the leader's work for each shard: it reconciles the members, one change at a
// time, and transfers leadership to the preferred node. The first shard in plain mode stays where
// it is, because each transfer pauses clients.
func (n *Node) leadGroups(ctx context.Context, m *slots.Map) {
	for id, g := range n.Groups() {
		mg := m.Groups[id]
		if g.Serving() == 0 || mg == nil {
			continue
		}
		if n.core.PlainCluster() && id == core.PlainGroup {
			n.Placement.LogVoters(g.Replica, len(m.Nodes))
			if !n.Placement.ReconcileMembers(ctx, m, g.Replica, mg.Members, core.VoterCount(g.Replica)) {
				if n.Placement.ReconcileVoters(ctx, m, g.Replica, n.Leadership.NextLeader(g.Serving())) {
					n.core.Wake()
				}
			}
			continue
		}
		if n.Placement.IsLosingReplica(m, mg) && n.Placement.TransferBeforeLeaving(ctx, m, mg, g) || n.Placement.ReconcileMembers(ctx, m, g.Replica, mg.Servers(), len(mg.Members)) {
			continue
		}
		n.Leadership.TransferToPreferred(ctx, m, mg, g)
	}
}

// leadControl is leadGroups for the control group.
func (n *Node) leadControl(ctx context.Context, m *slots.Map, w *placement.FailureDetector) {
	c := n.Control()
	if c == nil || c.Serving() == 0 {
		return
	}
	if mg := m.Groups[core.PlainGroup]; n.core.PlainCluster() && mg != nil {
		if !n.Placement.ReconcileMembers(ctx, m, c, m.NodeIDs(), core.VoterCount(c)) && mg.Leader != "" {
			n.Placement.ReconcileVoters(ctx, m, c, mg.Leader)
		}
	} else {
		want := w.ControlMembers(m)
		if !slices.Contains(want, n.ID()) {
			if err := c.HandOver(ctx); err != nil {
				n.core.Log.Debug("cannot transfer leadership", "group", core.ControlGroup, "error", err)
			}
			return
		}
		if !n.Placement.ReconcileMembers(ctx, m, c, want, core.ControlVoters(len(want))) {
			n.Placement.ReplaceControlVoters(ctx, m, c)
		}
	}
}

// leadNothing transfers any leadership that this node gains while it shuts down, which can take as
// long as writing its RDB file.
func (n *Node) leadNothing(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, n.core.Allowing(time.Second))
	defer cancel()
	var led []*store.Replica
	for _, g := range n.Groups() {
		led = append(led, g.Replica)
	}
	if c := n.Control(); c != nil {
		led = append(led, c)
	}
	for _, r := range led {
		if err := r.HandOver(ctx); err != nil { // HandOver returns nil on a follower.
			n.core.Log.Debug("cannot transfer leadership", "group", r.ID(), "error", err)
		}
	}
}
