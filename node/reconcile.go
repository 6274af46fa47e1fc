package node

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/planted"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/slots/hashslot"
	"github.com/quorate/quorate/store"
)

// The reconcile loop makes this node what the map says and reports to the map
// what it can't know: it runs after every change and a few times a second. Each
// step looks at the state and does at most a little; what fails is tried again.

const (
	reconcileEvery = 250 * time.Millisecond
	quietEvery     = 4 * reconcileEvery // while nothing changes and nobody writes
)

func (n *Node) reconcileLoop() {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	w := newFailureDetector(n.core, n.leaders, &n.Health, &n.Placement)
	o := newQuorumLoss(n.core.core, n.leaders, &n.Health, n.Removal.askRemoved)
	for calls := false; ; {
		rarely := quietEvery
		if calls || !o.leaderlessSince().IsZero() { // a new node listens for calls for a moment only, and what others say of a leader counts no longer
			rarely = reconcileEvery
		}
		next, changed := n.Pace.Next(reconcileEvery, rarely)
		select {
		case <-n.core.stop:
			return
		case <-n.core.woken():
		case <-changed:
		case <-next:
		}
		calls = false
		o.look()
		n.Removal.lookWhetherGone(o.leaderlessSince())
		if n.core.removed() {
			n.replicas.rest()
			continue
		}
		m := n.Map()
		if m.Cluster == "" {
			calls = n.Replacement.callVacancies(m) // a node that has restarted learns the map with a leader only
			continue
		}
		if err := n.core.noteLevel(m.Level); err != nil {
			n.core.log.Warn("cannot record the new feature level: entries are still written at the previous level", "error", err)
		}
		n.Memory.lookForMemory(n.Settings.SettingsRevision())
		n.Memory.warnOfGroupMemory(m)
		if witness, data := n.Placement.followRole(ctx, m); witness {
			n.Placement.runWitness(m)
		} else if data {
			n.runReplicas(m)
		}
		n.Placement.followRegroupings(m)
		n.reportLeaders(ctx, m)
		if n.Leadership.hasLeft() || m.Nodes[n.ID()] == nil { // clients aren't sent to who isn't in the map
			n.leadNothing(ctx)
			continue
		}
		n.Leadership.observeLeaders(m)
		n.leadGroups(ctx, m)
		n.leadControl(ctx, m, w)
		n.Placement.leadAsWitness(ctx, m)
		n.Moves.tendSlots(m)
		n.swaps.finishSwap(m)
		calls = n.Replacement.callVacancies(m)
		n.Health.shedLeaderships(ctx, m)
		n.Health.shedSlow(ctx, m)
		w.look(ctx, m)
	}
}

// runReplicas starts the replicas that the map gives this node, and stops and
// deletes those it has taken away.
func (n *Node) runReplicas(m *slots.Map) {
	n.replicas.follow(m, n.Removal.released(m), n.beginnings(m))
}

// beginnings returns the groups of which this node is to have a replica that it hasn't begun. An empty replica can vote, so it
// must not be one that the newest map has given to another node since: only the newest one counts, which its leader confirms.
// A replica that is there needs nobody's word, and nor do starts that follow.
func (n *Node) beginnings(m *slots.Map) map[uint32]bool {
	id := n.core.identity()
	if !slices.ContainsFunc(m.GroupIDs(), func(group uint32) bool { return !id.Groups[group] && n.replicas.keeps(&id, m, group) }) {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	version, ok := n.core.newestMap(ctx)
	if !ok || !poll(ctx, func() bool { return n.Map().Version >= version }) {
		return nil
	}
	newest, begins := n.Map(), map[uint32]bool{}
	if planted.On(planted.OldMapBegins) {
		newest = m
	}
	for id, g := range newest.Groups {
		if slices.Contains(g.Members, n.ID()) && m.Groups[id] != nil && g.Life(n.ID()) == m.Groups[id].Life(n.ID()) {
			begins[id] = true
		}
	}
	return begins
}

// bringUpToDate puts into the group's own state what its new leader knows from
// elsewhere: the slots the map gives it and the configured thresholds.
func (n *Node) bringUpToDate(g *store.Group, group uint32) error {
	var ops []fsm.Op
	hidden := -1
	g.View(func(m *fsm.Machine) {
		hidden = m.Databases.Hidden(m.Keyspace())
		have, at := m.Owned()
		if have != nil || n.core.divides() {
			want, epoch := slotsOf(n.Map(), group)
			// What the group has sealed may have another owner that this map doesn't know yet: see settle.
			if want != nil && at <= epoch && (have == nil || *have != *want) {
				ops = append(ops, fsm.Own(want, epoch)...)
			}
		}
		ops = append(ops, n.Settings.limitOps(m)...)
	})
	if hidden >= 0 {
		n.core.log.Warn("there are keys in databases that clients cannot select, "+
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

// slotsOf returns the slots that a map gives a group, nil if it doesn't know the group.
func slotsOf(m *slots.Map, group uint32) (*fsm.SlotSet, uint64) {
	if m.Groups[group] == nil {
		return nil, 0
	}
	var set fsm.SlotSet
	for slot := range hashslot.Count {
		if m.Slots[slot] == group {
			set.Add(uint16(slot), uint16(slot))
		}
	}
	return &set, m.Epoch
}

// reportLeaders has this node entered into the map for each group it leads.
func (n *Node) reportLeaders(ctx context.Context, m *slots.Map) {
	for id, g := range n.Groups() {
		term := g.Serving()
		mg := m.Groups[id]
		if term == 0 || mg == nil || mg.Leader == n.ID() && mg.Term == term {
			continue
		}
		n.core.report(ctx, slots.Change{Leader: &slots.Leader{Group: id, Node: n.ID(), Term: term}})
	}
}

// leadGroups does what only a group's leader can do: make the members those
// of the map, one change at a time, and give the group to its preferred leader. The first group of plain mode
// stays where it is, as each change of the leader is a pause.
func (n *Node) leadGroups(ctx context.Context, m *slots.Map) {
	for id, g := range n.Groups() {
		mg := m.Groups[id]
		if g.Serving() == 0 || mg == nil {
			continue
		}
		if n.core.oneServer() && id == plainGroup {
			n.Placement.reportVotes(g.Replica, len(m.Nodes))
			if !n.Placement.fixMembers(ctx, m, g.Replica, mg.Members, votesOf(g.Replica)) {
				if n.Placement.fixVotes(ctx, m, g.Replica, n.Leadership.nextLeader(g.Serving())) {
					n.core.poke()
				}
			}
			continue
		}
		if n.Placement.leadsForOthers(m, mg) && n.Placement.giveAway(ctx, m, mg, g) || n.Placement.fixMembers(ctx, m, g.Replica, mg.Servers(), len(mg.Members)) {
			continue
		}
		n.Leadership.leadAsWanted(ctx, m, mg, g)
	}
}

// leadControl is leadGroups for the control group.
func (n *Node) leadControl(ctx context.Context, m *slots.Map, w *failureDetector) {
	c := n.Control()
	if c == nil || c.Serving() == 0 {
		return
	}
	if mg := m.Groups[plainGroup]; n.core.oneServer() && mg != nil {
		if !n.Placement.fixMembers(ctx, m, c, m.NodeIDs(), votesOf(c)) && mg.Leader != "" {
			n.Placement.fixVotes(ctx, m, c, mg.Leader)
		}
	} else {
		want := w.controlNodesNow(m)
		if !slices.Contains(want, n.ID()) {
			if err := c.HandOver(ctx); err != nil {
				n.core.log.Debug("cannot transfer leadership", "group", controlGroup, "error", err)
			}
			return
		}
		if !n.Placement.fixMembers(ctx, m, c, want, controlVoters(len(want))) {
			n.Placement.spareVotes(ctx, m, c)
		}
	}
}

// leadNothing gives away what has come to this node while it leaves, which may take as
// long as the writing of its RDB file.
func (n *Node) leadNothing(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	var led []*store.Replica
	for _, g := range n.Groups() {
		led = append(led, g.Replica)
	}
	if c := n.Control(); c != nil {
		led = append(led, c)
	}
	for _, r := range led {
		if err := r.HandOver(ctx); err != nil { // nil where it doesn't lead
			n.core.log.Debug("cannot transfer leadership", "group", r.ID(), "error", err)
		}
	}
}
