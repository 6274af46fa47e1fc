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

// Who votes in plain mode. 1, 3 or 5 nodes do, and the others are learners, which have all data and aren't waited for. So a
// pair acknowledges without its replica, as a primary of Redis's does, and no node that comes makes a group depend on more
// nodes than before: of two voters each would be needed. With the third node there are three votes, and each of the nodes can
// be missed.
//
// The control group's only voter is where the data's is: otherwise a pair would need both nodes after all.

// LogVoters logs what an acknowledged write is worth on one of several nodes, when that has changed. The leader does.
func (p *Placement) LogVoters(r *store.Replica, nodes int) {
	votes := core.VoterCount(r)
	if votes%2 == 0 || votes == p.reportedVotes || nodes < 2 && p.reportedVotes < 2 {
		return // on the way from one number to the next, or nothing new
	}
	p.reportedVotes = votes
	if votes == 1 {
		p.n.Log.Warn("acknowledged writes are on only one disk until there are three "+
			"nodes: the replica receives them asynchronously, as in Redis", "nodes", nodes)
		return
	}
	p.n.Log.Info("acknowledged writes are on the disks of a majority", "voters", votes, "nodes", nodes)
}

// ReconcileVoters takes one step towards the right voters of a group that this node leads, and reports whether it did.
func (p *Placement) ReconcileVoters(ctx context.Context, m *slots.Map, r *store.Replica, first string) bool {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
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
		// All of them or none: with two voters each would be needed.
		for _, l := range missing {
			if err := r.Ready(ctx, l.ID, l.PeerAddr()); err != nil {
				p.logStep("promote replica", l.ID, err)
				return false // the caller would ask again at once
			}
		}
		for _, l := range missing {
			p.logStep("promote replica", l.ID, r.Promote(ctx, l.ID, l.PeerAddr()))
		}
	case slices.ContainsFunc(extra, func(s raft.Server) bool { return string(s.ID) == p.n.ID() }):
		if !slices.Contains(want, first) { // it leaves
			first = want[0]
		}
		p.logStep("transfer leadership to the designated node", first, p.giveTo(ctx, m, r, first))
	default:
		one, enough := leastNeeded(extra, have, func(id string) bool { return id == p.n.ID() || p.n.Mux.Up(id) })
		if !enough {
			p.n.Log.Debug("not demoting a voter: too few of the other voters respond", "node", one.ID)
			return false
		}
		p.logStep("demote a replica to non-voter", string(one.ID), r.Demote(string(one.ID)))
	}
	return true
}

// giveTo gives the leadership of a group to a node.
func (p *Placement) giveTo(ctx context.Context, m *slots.Map, r *store.Replica, id string) error {
	to := m.Nodes[id]
	if to == nil || id == p.n.ID() {
		return errors.New("the node is no longer a member")
	}
	return r.Transfer(ctx, id, to.PeerAddr())
}

// replicasOf returns how many replicas a group is to have: in plain mode each node has the data.
func (p *Placement) replicasOf(m *slots.Map) int {
	if p.n.PlainCluster() {
		return len(m.Nodes)
	}
	return min(slots.Replicas, len(m.Nodes))
}

// votersOf returns how many voters a data group is to have.
func (p *Placement) votersOf(m *slots.Map, mg *slots.Group) int {
	if p.n.PlainCluster() && mg.ID == core.PlainGroup {
		return oddVoters(len(m.Nodes))
	}
	return max(len(mg.Members), min(slots.Replicas, len(m.Nodes)))
}

// controlVotersOf returns how many voters the control group is to have.
func (p *Placement) controlVotersOf(m *slots.Map) int {
	if p.n.PlainCluster() {
		return oddVoters(len(m.Nodes))
	}
	return core.ControlVoters(len(controlNodes(m)))
}

// Voters returns how many nodes vote about the data in plain mode: a majority of them has what is acknowledged. 0: it isn't
// known yet, or there are several groups.
func (p *Placement) Voters() int {
	if r := p.n.Replica(core.PlainGroup); r != nil && !p.n.ClusterMode() {
		return core.VoterCount(r)
	}
	return 0
}

// advanceRemoval takes the next step with nodes that leave, in a group that this node leads and in which they don't vote any more. It
// reports whether there was one. Where there are shards placing.go takes the last step, when none of them needs the node any more.
func (p *Placement) advanceRemoval(ctx context.Context, m *slots.Map, r *store.Replica) bool {
	if !p.n.PlainCluster() {
		return false
	}
	for _, id := range m.NodeIDs() {
		mg := m.Groups[core.PlainGroup]
		if node := m.Nodes[id]; !node.Leaving || node.Stays || mg == nil { // one that was drained keeps what its clients read
			continue
		}
		switch has := slices.Contains(mg.Members, id); {
		case r.ID() == core.ControlGroup && (m.Holds(id) > 0 || m.Sharded()): // others get its replicas first
		case r.ID() == core.PlainGroup && has:
			p.n.TryPropose(ctx, slots.Change{Members: &slots.Members{Group: core.PlainGroup, Nodes: slices.DeleteFunc(slices.Clone(mg.Members), func(m string) bool { return m == id })}})
			return true
		case r.ID() == core.ControlGroup && !has:
			p.n.Log.Info("a node has left permanently", "node", id)
			p.n.TryPropose(ctx, slots.Change{Remove: id})
			return true
		}
	}
	return false
}

// leastNeeded returns the voter whose vote is taken first of those that are to lose it: one that doesn't answer, or else the
// others might be too few to agree on the next step. false: they are too few now.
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
