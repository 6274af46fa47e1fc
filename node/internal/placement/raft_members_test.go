package placement

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/test/seeds"
)

// memberModel models the configuration and the map of a group whose nodes lose their disks.
type memberModel struct {
	have  []raft.Server
	nodes []*slots.Node
	ready map[string]bool // Nodes with all committed entries.
	ids   int
}

// wipe replaces a node by a new one at its address.
func (g *memberModel) wipe(i int) {
	old := g.nodes[i]
	delete(g.ready, old.ID)
	g.ids++
	g.nodes[i] = &slots.Node{ID: fmt.Sprint("id", g.ids), Host: old.Host, Port: old.Port, PeerPort: old.PeerPort}
}

// move gives a node a new address, or swaps its address with another node's.
func (g *memberModel) move(rng *rand.Rand, i int) {
	moved := *g.nodes[i]
	if j := rng.IntN(2 * len(g.nodes)); j < len(g.nodes) {
		other := *g.nodes[j]
		moved.PeerPort, other.PeerPort = other.PeerPort, moved.PeerPort
		g.nodes[j] = &other
	} else {
		g.ids++
		moved.PeerPort = 20000 + g.ids
	}
	g.nodes[i] = &moved
}

// majority reports whether the reachable, up-to-date voters can elect a leader.
func (g *memberModel) majority() bool {
	n := 0
	for _, s := range g.have {
		if s.Suffrage == raft.Voter && g.ready[string(s.ID)] {
			n++
		}
	}
	return n > voting(g.have)/2
}

func voting(members []raft.Server) (n int) {
	for _, s := range members {
		if s.Suffrage == raft.Voter {
			n++
		}
	}
	return n
}

// apply changes the configuration as hashicorp/raft would, and fails the test if the library would
// refuse. If half is set, the leader fails in the middle of replacing a voter.
func (g *memberModel) apply(t *testing.T, s memberStep, half bool) {
	t.Helper()
	before := min(len(g.nodes), core.MaxControlVotersForTest) - voting(g.have)
	at := func(id string) int {
		return slices.IndexFunc(g.have, func(m raft.Server) bool { return string(m.ID) == id })
	}
	switch s.do {
	case addLearner:
		g.have = append(g.have, raft.Server{Suffrage: raft.Nonvoter, ID: raft.ServerID(s.node), Address: raft.ServerAddress(s.addr)})
	case removeMember:
		g.have = slices.Delete(g.have, at(s.node), at(s.node)+1)
	case readdress:
		g.have[at(s.node)].Address = raft.ServerAddress(s.addr)
	case giveVote:
		for _, l := range s.learners {
			if !g.ready[l.ID] {
				continue
			}
			if s.from != nil { // They are gone: see store.Replica.Replace.
				old := string(s.from[0].ID)
				g.have = slices.Delete(g.have, at(old), at(old)+1)
				if !g.majority() {
					t.Fatalf("no majority while %s takes over the vote of %s: %v", l.ID, old, g.have)
				}
			}
			if !half {
				g.have[at(l.ID)].Suffrage = raft.Voter
			}
			break
		}
	}
	addresses := map[raft.ServerAddress]bool{}
	for _, m := range g.have {
		if addresses[m.Address] {
			t.Fatalf("after %+v an address is there twice: %v", s, g.have)
		}
		addresses[m.Address] = true
	}
	missing := min(len(g.nodes), core.MaxControlVotersForTest) - voting(g.have)
	if missing > 1 || missing > before && !half {
		t.Fatalf("a vote was taken away before another node had it: %+v, %v", s, g.have)
	}
}

// TestMemberSteps wipes and moves nodes at random, in overlapping order but always leaving a
// majority with the data. Each step must keep a majority and promote only up-to-date nodes. In the
// end, the voters and addresses must match the map.
func TestMemberSteps(t *testing.T) {
	t.Parallel()
	seed := seeds.New(t)
	rng := rand.New(rand.NewPCG(seed, 1))
	for range 2000 {
		size := 1 + rng.IntN(7)
		g := &memberModel{ready: map[string]bool{}}
		for i := range size {
			g.nodes = append(g.nodes, &slots.Node{ID: fmt.Sprint("id", -i), Host: "h", Port: i + 1, PeerPort: 10001 + i})
			g.have = append(g.have, raft.Server{ID: raft.ServerID(g.nodes[i].ID), Address: raft.ServerAddress(g.nodes[i].PeerAddr())})
			if i >= core.MaxControlVotersForTest {
				g.have[i].Suffrage = raft.Nonvoter
			}
			g.ready[g.nodes[i].ID] = true
		}
		for range 40 {
			switch i := rng.IntN(size); rng.IntN(5) {
			case 0:
				id := g.nodes[i].ID
				had := g.ready[id]
				delete(g.ready, id)
				if g.majority() {
					g.wipe(i)
				} else if had {
					g.ready[id] = true
				}
			case 1: // It catches up, if it is a member.
				if id := g.nodes[i].ID; slices.ContainsFunc(g.have, func(s raft.Server) bool { return string(s.ID) == id }) {
					g.ready[id] = true
				}
			case 2:
				g.move(rng, i)
			default:
				g.apply(t, nextMemberStep(g.have, g.nodes, core.MaxControlVotersForTest), rng.IntN(4) == 0)
			}
			if !g.majority() {
				t.Fatalf("no majority: %v, ready %v", g.have, g.ready)
			}
		}
		for range 10 * size {
			g.apply(t, nextMemberStep(g.have, g.nodes, core.MaxControlVotersForTest), false)
			for _, s := range g.have {
				g.ready[string(s.ID)] = slices.ContainsFunc(g.nodes, func(n *slots.Node) bool { return n.ID == string(s.ID) })
			}
		}
		if len(g.have) != size || voting(g.have) != min(size, core.MaxControlVotersForTest) {
			t.Fatalf("%d nodes end as %v", size, g.have)
		}
		for _, n := range g.nodes {
			if !slices.ContainsFunc(g.have, func(s raft.Server) bool { return string(s.ID) == n.ID && samePlace(string(s.Address), n.PeerAddr()) }) {
				t.Fatalf("%s at %s isn't a member: %v", n.ID, n.PeerAddr(), g.have)
			}
		}
	}
}
