package placement

import (
	"context"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
)

// Placement keeps the members and voters of groups in line with the slot map, and recovers shards
// that have lost their majority.
type Placement struct {
	n        core.MapWriter
	replicas *core.Replicas
	leaders  *core.Leaders
	memory   placementMemory
	health   placementHealth
	files    placementFiles

	lent          store.Lent // Snapshots that witnesses are fetching.
	redundancy    redundancy
	regrouping    regrouping
	role          witnessRole
	reportedVotes int // See LogVoters. Owned by the reconcile loop.

	// When this node began to lead the first shard. Owned by the reconcile loop.
	firstLed struct {
		term  uint64
		since time.Time
	}
}

// The methods of other parts that Placement calls.
type (
	placementMemory interface {
		HadData() bool
		shares() map[uint32]groupShare
		learn(*redundancyAnswer)
	}
	placementHealth interface {
		lookForRoom() store.Shortage
		learnRoom(disks map[string]store.Shortage, all bool)
		shortage(node string) store.Shortage
		lookForMajorities()
	}
	placementFiles interface { // Reports whether the local replicas are complete.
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
	p.offerSnapshots()
}

// A group's leader moves the Raft configuration towards the slot map one step at a time. Any later
// leader can continue from any step.
//
//   - A node that is in the map but not in the group is added as a learner, and changed addresses
//     are updated. Addresses must be unique in a configuration. If another member still has the
//     address, it first gets its own new address or, if it is a replaced ID that still votes, an
//     equivalent spelling. Current builds find nodes by ID, but older ones need the address.
//   - When the learner has caught up, it takes over the vote (store.Replica.Replace).
//   - A voter that is not in the map is removed once there are enough others.
//
// The number of voters therefore stays constant. A group that shrank with each lost disk would end
// with a single voter, which acknowledges writes that no other node has. A wiped node does not
// count until it has caught up.

// memberStep is one change of a group's configuration.
type memberStep struct {
	do   memberAction
	node string // The member to add, remove or readdress.
	addr string // Its address.

	// For giveVote: the candidates for promotion, and the voters to replace if no vote is free.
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

// nextMemberStep returns the next change towards a configuration with the wanted nodes and number
// of voters.
func nextMemberStep(have []raft.Server, want []*slots.Node, voters int) memberStep {
	voters = min(voters, len(want))
	members := map[string]raft.Server{}
	wanted := make(map[string]bool, len(want))
	for _, n := range want {
		wanted[n.ID] = true
	}
	var leaving []raft.Server // Voters that are no longer wanted.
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

// holderOf returns the member with the given address.
func holderOf(have []raft.Server, addr string) (raft.Server, bool) {
	i := slices.IndexFunc(have, func(s raft.Server) bool { return string(s.Address) == addr })
	if i < 0 {
		return raft.Server{}, false
	}
	return have[i], true
}

// otherAddress returns a new address for a member whose address another node needs. It prefers the
// member's address in the map.
func otherAddress(have []raft.Server, want []*slots.Node, s raft.Server) string {
	for _, n := range want {
		if _, taken := holderOf(have, n.PeerAddr()); n.ID == string(s.ID) && !taken {
			return n.PeerAddr()
		}
	}
	return otherSpelling(have, string(s.Address))
}

// samePlace reports whether two addresses are equal except for leading zeros in the port.
func samePlace(a, b string) bool {
	if a == b {
		return true
	}
	host, port, err := net.SplitHostPort(a)
	other, otherPort, otherErr := net.SplitHostPort(b)
	return err == nil && otherErr == nil && host == other && strings.TrimLeft(port, "0") == strings.TrimLeft(otherPort, "0")
}

// otherSpelling returns an unused equivalent of addr, by prefixing the port with zeros. Unlike a
// made-up address, it never leads outside the cluster, and still reaches a node that returns with
// its old disk.
func otherSpelling(have []raft.Server, addr string) string {
	host, port, err := net.SplitHostPort(addr)
	for err == nil && slices.ContainsFunc(have, func(s raft.Server) bool { return string(s.Address) == addr }) {
		port = "0" + port
		addr = net.JoinHostPort(host, port)
	}
	return addr
}

// membersOf returns copies of the nodes with their Raft server IDs. See slots.ServerID.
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

// ReconcileMembers moves a group one step towards the wanted members, given as slots.ServerID, and
// number of voters. It reports whether a change was needed.
func (p *Placement) ReconcileMembers(ctx context.Context, m *slots.Map, r *store.Replica, want []string, voters int) bool {
	if m.Superseded(r.ID(), r.Serving()) {
		// The map lists the members of the recovered group, which this old one must not contact.
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, p.n.Allowing(time.Second))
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

// logStep logs the outcome of a step, and reports whether it succeeded.
func (p *Placement) logStep(what, id string, err error) bool {
	if err != nil {
		p.n.Log.Debug(what+": not done yet", "node", id, "error", err)
		return false
	}
	p.n.Log.Info(what, "node", id)
	return true
}
