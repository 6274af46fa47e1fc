package placement

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
)

// This file promotes and demotes members until a Raft group has the voters that voter_selection.go
// chooses.
//
// In plain (non-cluster) mode, learners receive all data, but writes do not wait for them. A pair
// has one voter, so it acknowledges writes without its replica, like a Redis primary. With two
// voters, adding the second node would make the group depend on both. A third node brings three
// voters, any one of which can fail.
//
// In a pair, the control group's voter must be on the same node as the shard's, or both nodes would
// be required after all.

// LogVoters logs the durability of acknowledged writes when the number of voters changes. The
// leader calls it.
func (p *Placement) LogVoters(r *store.Replica, nodes int) {
	votes := core.VoterCount(r)
	if votes%2 == 0 || votes == p.reportedVotes || nodes < 2 && p.reportedVotes < 2 {
		return // The number is in transition or unchanged.
	}
	p.reportedVotes = votes
	if votes == 1 {
		p.n.Log.Warn("acknowledged writes are on only one disk until there are three "+
			"nodes: the replica receives them asynchronously, as in Redis", "nodes", nodes)
		return
	}
	p.n.Log.Info("acknowledged writes are on the disks of a majority", "voters", votes, "nodes", nodes)
}

// ReconcileVoters moves a group that this node leads one step towards the wanted voters, and
// reports whether the step succeeded. The caller then continues with the next one at once, but must
// not retry a failure without a pause. first is the node that should lead, which is the first to get
// a vote, or "".
func (p *Placement) ReconcileVoters(ctx context.Context, m *slots.Map, r *store.Replica, first string) bool {
	ctx, cancel := context.WithTimeout(ctx, p.n.Allowing(2*time.Second))
	defer cancel()
	if term := r.Serving(); r.ID() == core.PlainGroup && term != p.firstLed.term {
		p.firstLed.term, p.firstLed.since = term, time.Now()
	}
	have := r.Members()
	want := plainVoters(m, have, first)
	var missing []*slots.Node
	for _, id := range want {
		if !slices.ContainsFunc(have, func(s raft.Server) bool { return string(s.ID) == id && s.Suffrage == raft.Voter }) {
			missing = append(missing, m.Nodes[id])
		}
	}
	var extra []raft.Server
	for _, s := range have {
		if s.Suffrage == raft.Voter && m.Nodes[string(s.ID)] != nil && !slices.Contains(want, string(s.ID)) {
			extra = append(extra, s)
		}
	}
	switch {
	case len(want) == 0:
		return false
	case missing == nil && extra == nil:
		return p.advanceRemoval(ctx, m, r)
	case missing != nil:
		// Promote none until all are ready, because with two voters both are required. If a
		// promotion fails even so, the next round repeats it.
		for _, l := range missing {
			if err := r.Ready(ctx, l.ID, l.PeerAddr()); err != nil {
				p.logStep("promote replica", l.ID, err)
				return false
			}
		}
		promoted := false
		for _, l := range missing {
			promoted = p.logStep("promote replica", l.ID, r.Promote(ctx, l.ID, l.PeerAddr())) || promoted
		}
		return promoted
	case slices.ContainsFunc(extra, func(s raft.Server) bool { return string(s.ID) == p.n.ID() }):
		if !slices.Contains(want, first) { // The designated leader is leaving.
			first = want[0]
		}
		return p.logStep("transfer leadership to the designated node", first, p.giveTo(ctx, m, r, first))
	default:
		one, enough := leastNeeded(extra, have, func(id string) bool { return id == p.n.ID() || p.n.Mux.Up(id) })
		if !enough {
			p.n.Log.Debug("not demoting a voter: too few of the other voters respond", "node", one.ID)
			return false
		}
		return p.logStep("demote a replica to non-voter", string(one.ID), r.Demote(string(one.ID)))
	}
}

// giveTo transfers a group's leadership to a node.
func (p *Placement) giveTo(ctx context.Context, m *slots.Map, r *store.Replica, id string) error {
	to := m.Nodes[id]
	if to == nil || id == p.n.ID() {
		return errors.New("the node is no longer a member")
	}
	return r.Transfer(ctx, id, to.PeerAddr())
}

// replicasOf returns the target number of replicas of a shard. In plain mode, it applies to the
// first shard, of which every node has a replica.
func (p *Placement) replicasOf(m *slots.Map) int {
	if p.n.PlainCluster() {
		return len(m.Nodes)
	}
	return min(slots.Replicas, len(m.Nodes))
}

// votersOf returns the target number of voters of a shard.
func (p *Placement) votersOf(m *slots.Map, mg *slots.Group) int {
	if p.n.PlainCluster() && mg.ID == core.PlainGroup {
		return oddVoters(len(m.Nodes))
	}
	return max(len(mg.Members), min(slots.Replicas, len(m.Nodes)))
}

// controlVotersOf returns the target number of voters of the control group.
func (p *Placement) controlVotersOf(m *slots.Map) int {
	if p.n.PlainCluster() {
		return oddVoters(len(m.Nodes))
	}
	return core.ControlVoters(len(controlNodes(m)))
}

// Voters returns the number of voters in plain mode, a majority of which stores each acknowledged
// write. It returns 0 in cluster mode or if the number is not known yet.
func (p *Placement) Voters() int {
	if r := p.n.Replica(core.PlainGroup); r != nil && !p.n.ClusterMode() {
		return core.VoterCount(r)
	}
	return 0
}

// clientsMove is how long a leaving node keeps serving after a change of primary, so that the clients of
// Sentinels can move to the new one.
const clientsMove = time.Second

// advanceRemoval performs the next removal step for leaving nodes that no longer vote in a group
// which this node leads. It reports whether one succeeded. The first shard's leader unassigns the
// node's replica, and the control leader then removes the node from the map. With several shards,
// placeReplicas performs that last step once no shard needs the node.
func (p *Placement) advanceRemoval(ctx context.Context, m *slots.Map, r *store.Replica) bool {
	if !p.n.PlainCluster() {
		return false
	}
	for _, id := range m.NodeIDs() {
		mg := m.Groups[core.PlainGroup]
		// A drained node keeps its replica for its clients' reads.
		if node := m.Nodes[id]; !node.Leaving || node.Stays || mg == nil {
			continue
		}
		switch has := slices.Contains(mg.Members, id); {
		case r.ID() == core.ControlGroup && (m.Holds(id) > 0 || m.Sharded()):
			// Its replicas must move first.
		case r.ID() == core.PlainGroup && has && p.n.Mux.Up(id) && time.Since(p.firstLed.since) < clientsMove:
			p.n.Pace.Stir() // It may just have been the primary.
		case r.ID() == core.PlainGroup && has:
			others := slices.DeleteFunc(slices.Clone(mg.Members), func(m string) bool { return m == id })
			return p.n.TryPropose(ctx, slots.Change{Members: &slots.Members{Group: core.PlainGroup, Nodes: others}})
		case r.ID() == core.ControlGroup && !has:
			p.n.Log.Info("a node has left permanently", "node", id)
			return p.n.TryPropose(ctx, slots.Change{Remove: id})
		}
	}
	return false
}

// leastNeeded chooses which of the extra voters to demote first. It prefers an unreachable one,
// because the rest might otherwise lose their majority. It returns false if they would have none
// even so.
func leastNeeded(extra, have []raft.Server, up func(id string) bool) (raft.Server, bool) {
	best := extra[0]
	for _, s := range extra {
		if !up(string(s.ID)) {
			best = s
			break
		}
	}
	voters, answer := 0, 0
	for _, s := range have {
		if s.Suffrage != raft.Voter || s.ID == best.ID {
			continue
		}
		voters++
		if up(string(s.ID)) {
			answer++
		}
	}
	return best, 2*answer > voters
}
