package core

import (
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/transport/peer"
)

// The feature level selects the storage and wire formats (see package rules). It rises when all
// nodes support the next level and no operator limits it. Until then, a new build behaves like the
// old ones, and every node can be rolled back.
//
// A cluster stores the level in its slot map. The entry that raises it is written at the new level,
// so a build that does not support it stops there. Every node, clustered or standalone, also stores
// the level as the version of its identity. An older build checks that first and leaves the data
// untouched.

// HighestLevel returns the highest feature level that this node accepts.
func (c *Core) HighestLevel() rules.Level {
	highest := c.provenLevel()
	if c.Options.MaxLevel != nil {
		if held := c.Options.MaxLevel(); held > 0 {
			return min(highest, held)
		}
	}
	return highest
}

// UnprovenPeers returns the addresses of the other members whose authentication state does not
// satisfy well.
func (c *Core) UnprovenPeers(m *slots.Map, well func(peer.ProofState) bool) []string {
	var out []string
	for _, id := range m.NodeIDs() {
		if id != c.ID() && !well(c.Mux.ProofState(id)) {
			out = append(out, m.Nodes[id].Addr())
		}
	}
	return out
}

// provenLevel returns the highest level at which this node could still talk to all members. From
// rules.ProvenNodes on, members on other machines must authenticate.
func (c *Core) provenLevel() rules.Level {
	if !c.Clustered() || c.Level().Has(rules.ProvenNodes) {
		return rules.Newest
	}
	if c.UnprovenPeers(c.Map(), func(s peer.ProofState) bool { return s.Protected }) != nil {
		return rules.ProvenNodes - 1
	}
	return rules.Newest
}
