package placement

import (
	"context"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/internal/planted"
	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
)

// Placement says which nodes have replicas of which groups, which of them vote, and what is done when a group can't go on with its own.
type Placement struct {
	n        core.MapWriter
	replicas *core.Replicas
	leaders  *core.Leaders
	memory   placementMemory
	health   placementHealth
	files    placementFiles

	lent          store.Lent // snapshots that witnesses fetch here
	redundancy    redundancy
	regrouping    regrouping
	role          witnessRole
	reportedVotes int // see reportVotes; of the reconcile loop
}

// The methods of other parts that Placement calls.
type (
	placementMemory interface {
		HadData() bool
		shares() map[uint32]groupShare
		learnShares(*map[uint32]groupShare)
	}
	placementHealth interface {
		lookForRoom() store.Shortage
		learnRoom(disks map[string]store.Shortage, all bool)
		shortage(node string) store.Shortage
		lookForMajorities()
	}
	placementFiles interface { // what this node has of what it should
		CompleteGroups() ([]*store.Group, error)
	}
)

// NewPlacement returns the Placement of a node.
func NewPlacement(n core.MapWriter, replicas *core.Replicas, leaders *core.Leaders,
	memory placementMemory, health placementHealth, files placementFiles) Placement {
	return Placement{n: n, replicas: replicas, leaders: leaders, memory: memory,
		health: health, files: files}
}

// RegisterServices registers this part's handlers on the peer port.
func (p *Placement) RegisterServices() {
	p.n.Mux.Handle(core.SvcRedundancy, p.serveRedundancy)
	p.offerRegrouping()
	if !p.n.ClusterMode() {
		p.offerSnapshots()
	}
}

// How a group's members become those of the map. The group's leader takes one step at a time, and each
// step leaves a configuration from which any other leader can go on:
//
//  1. A node that the map names and the group lacks is added as a learner, and one that has another address in the
//     map gets that. A configuration holds an address only once, and another member may still have it: one that has moved
//     gets its new address first, and an old ID, whose vote still counts, another spelling of its own. Nodes are found by
//     their ID whatever a configuration says (address_book.go), but builds that don't do that need the address.
//  2. When the learner has caught up, it takes over the vote (store.Replica.Replace).
//  3. A voter that the map doesn't name leaves once there are enough others.
//
// So the number of voters stays. A group that shrank with each disk that is lost would end with one
// voter, which acknowledges writes that nobody else has. And a wiped node counts for nothing before it has
// what the others have.

// memberStep is one change of a group's configuration.
type memberStep struct {
	do   memberAction
	node string // ID of the member that is added, removed or given an address
	addr string // for it

	// For giveVote: the learners that may get a vote, and the voters that it is taken from unless one is free.
	learners []*slots.Node
	from     []raft.Server
}

type memberAction int

const (
	nothing memberAction = iota
	addLearner
	removeMember
	readdress
	giveVote
)

// nextMemberStep returns what brings a configuration nearer to one that has the wanted nodes, of which
// so many vote. It is a pure function.
func nextMemberStep(have []raft.Server, want []*slots.Node, voters int) memberStep {
	voters = min(voters, len(want))
	members := map[string]raft.Server{}
	wanted := make(map[string]bool, len(want))
	for _, n := range want {
		wanted[n.ID] = true
	}
	var leaving []raft.Server // voters that aren't wanted any more
	for _, s := range have {
		members[string(s.ID)] = s
		if wanted[string(s.ID)] {
			continue
		}
		if s.Suffrage != raft.Voter {
			return memberStep{do: removeMember, node: string(s.ID)}
		}
		leaving = append(leaving, s)
	}
	voting := 0
	var learners []*slots.Node
	for _, n := range want {
		s, there := members[n.ID]
		switch {
		case !there || !samePlace(string(s.Address), n.PeerAddr()):
			if holder, taken := holderOf(have, n.PeerAddr()); taken && string(holder.ID) != n.ID {
				return memberStep{do: readdress, node: string(holder.ID), addr: otherAddress(have, want, holder)}
			}
			if there {
				return memberStep{do: readdress, node: n.ID, addr: n.PeerAddr()}
			}
			return memberStep{do: addLearner, node: n.ID, addr: n.PeerAddr()}
		case s.Suffrage == raft.Voter:
			voting++
		case !n.Failed:
			learners = append(learners, n)
		}
	}
	switch {
	case planted.On(planted.OldVoterLeavesFirst) && voting > 0 && len(leaving) > 0:
		return memberStep{do: removeMember, node: string(leaving[0].ID)}
	case voting < voters && len(learners) > 0:
		step := memberStep{do: giveVote, learners: learners}
		if voting+len(leaving) >= voters {
			step.from = leaving
		}
		return step
	case voting >= voters && len(leaving) > 0:
		return memberStep{do: removeMember, node: string(leaving[0].ID)}
	}
	return memberStep{}
}

func idSet(ids []string) map[string]bool {
	set := make(map[string]bool, len(ids))
	for _, id := range ids {
		set[id] = true
	}
	return set
}

// holderOf returns the member that a configuration has at an address.
func holderOf(have []raft.Server, addr string) (raft.Server, bool) {
	i := slices.IndexFunc(have, func(s raft.Server) bool { return string(s.Address) == addr })
	if i < 0 {
		return raft.Server{}, false
	}
	return have[i], true
}

// otherAddress returns an address for a member whose own another one needs: that of the map, if it is free.
func otherAddress(have []raft.Server, want []*slots.Node, s raft.Server) string {
	for _, n := range want {
		if _, taken := holderOf(have, n.PeerAddr()); n.ID == string(s.ID) && !taken {
			return n.PeerAddr()
		}
	}
	return otherSpelling(have, string(s.Address))
}

// samePlace reports whether two addresses differ in nothing but their spelling.
func samePlace(a, b string) bool {
	if a == b {
		return true
	}
	host, port, err := net.SplitHostPort(a)
	other, otherPort, otherErr := net.SplitHostPort(b)
	return err == nil && otherErr == nil && host == other && strings.TrimLeft(port, "0") == strings.TrimLeft(otherPort, "0")
}

// otherSpelling returns an address that leads to the same place and that no member has: zeros before
// the port change nothing. Nobody is dialled who doesn't belong to the cluster, and a node that comes back with
// its old disk is found.
func otherSpelling(have []raft.Server, addr string) string {
	host, port, err := net.SplitHostPort(addr)
	for err == nil && slices.ContainsFunc(have, func(s raft.Server) bool { return string(s.Address) == addr }) {
		port = "0" + port
		addr = net.JoinHostPort(host, port)
	}
	return addr
}

// membersOf returns nodes with the IDs by which a group knows them: see slots.ServerID.
func membersOf(m *slots.Map, servers []string) (nodes []*slots.Node) {
	for _, id := range servers {
		if node := m.Nodes[slots.NodeOf(id)]; node != nil {
			member := *node
			member.ID = id
			nodes = append(nodes, &member)
		}
	}
	return nodes
}

// ReconcileMembers brings a group's membership one step towards the wanted members, by their slots.ServerID, of which so many vote,
// and reports whether there was something to do.
func (p *Placement) ReconcileMembers(ctx context.Context, m *slots.Map, r *store.Replica, want []string, voters int) bool {
	if m.Superseded(r.ID(), r.Serving()) {
		return true // the map names members of the group as it is now, who must not hear of this one
	}
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	step := nextMemberStep(r.Members(), membersOf(m, want), voters)
	if step.do == nothing {
		return false
	}
	if (step.do != giveVote || step.from != nil) && !p.n.MapIsNewest(ctx, m) {
		return true
	}
	switch step.do {
	case addLearner:
		p.logStep("add replica", step.node, r.AddLearner(step.node, step.addr))
	case removeMember:
		p.logStep("remove replica", step.node, r.Remove(step.node))
	case readdress:
		p.logStep("change the address of a replica in its Raft group", step.node, r.Readdress(step.node, step.addr))
	case giveVote:
		for _, l := range step.learners {
			var err error
			if step.from != nil {
				err = r.Replace(ctx, step.from, l.ID, l.PeerAddr())
			} else {
				err = r.Promote(ctx, l.ID, l.PeerAddr())
			}
			p.logStep("promote replica", l.ID, err)
			if err == nil {
				break
			}
		}
	}
	return true
}

func (p *Placement) logStep(what, id string, err error) {
	if err != nil {
		p.n.Log.Debug(what+": not done yet", "node", id, "error", err)
		return
	}
	p.n.Log.Info(what, "node", id)
}
