package node

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
)

// Who votes in plain mode. 1, 3 or 5 nodes do, and the others are learners, which have all data and aren't waited for. So a
// pair acknowledges without its replica, as a primary of Redis's does, and no node that comes makes a group depend on more
// nodes than before: of two voters each would be needed. With the third node there are three votes, and each of the nodes can
// be missed.
//
// The control group's only voter is where the data's is: otherwise a pair would need both nodes after all.

// reportVotes logs what an acknowledged write is worth on one of several nodes, when that has changed. The leader does.
func (p *Placement) reportVotes(r *store.Replica, nodes int) {
	votes := votesOf(r)
	if votes%2 == 0 || votes == p.reportedVotes || nodes < 2 && p.reportedVotes < 2 {
		return // on the way from one number to the next, or nothing new
	}
	p.reportedVotes = votes
	if votes == 1 {
		p.n.log.Warn("acknowledged writes are on only one disk until there are three "+
			"nodes: the replica receives them asynchronously, as in Redis", "nodes", nodes)
		return
	}
	p.n.log.Info("acknowledged writes are on the disks of a majority", "voters", votes, "nodes", nodes)
}

// fixVotes takes one step towards the right voters of a group that this node leads, and reports whether it did.
func (p *Placement) fixVotes(ctx context.Context, m *slots.Map, r *store.Replica, first string) bool {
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
		return p.partWith(ctx, m, r)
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
		one, enough := leastNeeded(extra, have, func(id string) bool { return id == p.n.ID() || p.n.mux.Up(id) })
		if !enough {
			p.n.log.Debug("not demoting a voter: too few of the other voters respond", "node", one.ID)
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

// votesOf returns how many vote in a group.
func votesOf(r *store.Replica) (votes int) {
	for _, s := range r.Members() {
		if s.Suffrage == raft.Voter {
			votes++
		}
	}
	return votes
}

// replicasOf returns how many replicas a group is to have: in plain mode each node has the data.
func (p *Placement) replicasOf(m *slots.Map) int {
	if p.n.oneServer() {
		return len(m.Nodes)
	}
	return min(slots.Replicas, len(m.Nodes))
}

// votersOf returns how many voters a data group is to have.
func (p *Placement) votersOf(m *slots.Map, mg *slots.Group) int {
	if p.n.oneServer() && mg.ID == plainGroup {
		return oddVoters(len(m.Nodes))
	}
	return max(len(mg.Members), min(slots.Replicas, len(m.Nodes)))
}

// controlVotersOf returns how many voters the control group is to have.
func (p *Placement) controlVotersOf(m *slots.Map) int {
	if p.n.oneServer() {
		return oddVoters(len(m.Nodes))
	}
	return controlVoters(len(controlNodes(m)))
}

// Voters returns how many nodes vote about the data in plain mode: a majority of them has what is acknowledged. 0: it isn't
// known yet, or there are several groups.
func (p *Placement) Voters() int {
	if r := p.n.replica(plainGroup); r != nil && !p.n.clusterMode() {
		return votesOf(r)
	}
	return 0
}
