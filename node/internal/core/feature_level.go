package core

import (
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/transport/peer"
)

// The feature level says by which rules a cluster, or a node alone, stores and sends (package rules). It rises
// when all nodes have a build that knows the next, and no operator holds it. So a new build among old ones behaves
// as they do, and until the level rises each node can go back to the build it had.
//
// In a cluster the level is in the slot map, and its rise is an entry of the control group's log by the new
// level: a build that doesn't know it stops there. A node alone has it in its identity. That is also where a node of
// a cluster notes it, as its version: an older build looks at that first, and touches nothing.

// HighestLevel returns the level that this node agrees to.
func (c *Core) HighestLevel() rules.Level {
	highest := c.provenLevel()
	if c.Options.MaxLevel != nil {
		if held := c.Options.MaxLevel(); held > 0 {
			return min(highest, held)
		}
	}
	return highest
}

// UnprovenPeers returns the addresses of the other members that don't stand as asked for.
func (c *Core) UnprovenPeers(m *slots.Map, well func(peer.ProofState) bool) []string {
	var out []string
	for _, id := range m.NodeIDs() {
		if id != c.ID() && !well(c.Mux.ProofState(id)) {
			out = append(out, m.Nodes[id].Addr())
		}
	}
	return out
}

// provenLevel returns the highest level at which this node could still talk to all members: from rules.ProvenNodes on
// they have to prove who they are, if they are on other machines.
func (c *Core) provenLevel() rules.Level {
	if !c.Clustered() || c.Level().Has(rules.ProvenNodes) {
		return rules.Newest
	}
	if c.UnprovenPeers(c.Map(), func(s peer.ProofState) bool { return s.Protected }) != nil {
		return rules.ProvenNodes - 1
	}
	return rules.Newest
}
