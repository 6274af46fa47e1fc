package slots

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/quorate/quorate/rules"
)

// A node is identified by its ID, so it keeps its membership if its address changes. A node that
// has lost its disk has a new ID, and only its hostname or address shows which member it replaces.
// But addresses are also reassigned to unrelated nodes. From rules.NodeAddresses on, a new node
// therefore replaces a member only if all of these conditions hold:
//
//   - It has the member's peer address, or the member's unique hostname and its peer port. Nodes
//     with different hostnames are distinct even if their addresses match.
//   - The member has failed. Until then, a node with its address is refused and retries.
//     Eventually, the member is either marked as failed or reports a new address.
//   - The member is not reachable elsewhere. The control group's leader checks this before it
//     proposes the entry (node/internal/core/join_check.go), because applying an entry cannot use
//     the network.
//
// Client addresses are ignored, because nodes can share them: behind a proxy, or on one host with
// port 0.

// address updates the address and other attributes that a node reports about itself. It returns the
// new map, or nil if nothing changes.
func (m *Map) address(n *Node) (*Map, error) {
	old := m.Nodes[n.ID]
	if old == nil {
		return nil, fmt.Errorf("no node %s", n.ID)
	}
	if n.Host == "" || n.PeerPort == 0 {
		return nil, errors.New("a node without an address")
	}
	moved := *n
	moved.Keep(old)
	// Serves marks a data node that was turned into a witness. That role is set by a Witnessing
	// change, not by the node's own report, which may be outdated.
	if old.Serves || moved.Serves {
		moved.Witness, moved.Serves = old.Witness, old.Serves
	}
	if moved == *old {
		return nil, nil
	}
	next := m.Clone()
	next.Epoch++
	next.Nodes[n.ID] = &moved
	return next, nil
}

// Claim is a member that a joining node might replace.
type Claim struct {
	*Node
	Address bool // true if the peer address matches, false if only the hostname and port do
}

// Claims returns the members whose name or address a new node has, sorted by ID.
func (m *Map) Claims(n *Node) []Claim {
	if m.Nodes[n.ID] != nil {
		return nil
	}
	var out []Claim
	named := 0 // members with the node's name
	for _, id := range m.NodeIDs() {
		old := m.Nodes[id]
		same := n.Hostname != "" && strings.EqualFold(n.Hostname, old.Hostname)
		if same {
			named++
		}
		switch {
		case old.PeerAddr() == n.PeerAddr() && (same || n.Hostname == "" || old.Hostname == ""):
			out = append(out, Claim{old, true})
		case same && old.PeerPort == n.PeerPort:
			out = append(out, Claim{old, false})
		}
	}
	if named > 1 { // A shared hostname identifies no node.
		kept := out[:0]
		for _, c := range out {
			if c.Address {
				kept = append(kept, c)
			}
		}
		out = kept
	}
	return out
}

// enter adds a node by the rules above. The node replaces at most one member, preferably the one
// with its address. The slots in brings are assigned to the node's own shard.
func (m *Map) enter(n *Node, brings []Range, level rules.Level) (*Map, error) {
	if m.Nodes[n.ID] != nil {
		return nil, nil
	}
	if slices.Contains(m.Gone, n.ID) {
		return nil, fmt.Errorf("node %s was removed from this cluster: run CLUSTER RESET on it to give it a new ID", n.ID)
	}
	var place *Node
	for _, c := range m.Claims(n) {
		if c.Address && !c.Failed {
			return nil, fmt.Errorf("node %s has the address %s and hasn't failed", c.ID, c.PeerAddr())
		}
		if c.Failed && (place == nil || c.Address) {
			place = c.Node
		}
	}
	next := m.Clone()
	next.Epoch++
	joined := *n
	joined.Failed = false
	next.Nodes[n.ID] = &joined
	next.joinedAt(joined.PeerAddr())
	if place != nil {
		next.replace(place.ID, n.ID)
		if level.Has(rules.InheritedRoles) {
			next.inheritRoles(place, &joined, brings != nil)
		}
		if level.Has(rules.RetiresReplaced) {
			next.retire(place.ID)
		}
	}
	if brings != nil {
		if err := next.give(n.ID, brings); err != nil {
			return nil, err
		}
	}
	return next, nil
}

// inheritRoles gives n the CLUSTER REPLICATE relationships of the member that it replaces. A node that
// brings slots remains a master. It changes m, which must not be published yet.
func (m *Map) inheritRoles(old, n *Node, bringsSlots bool) {
	if m.Nodes[old.Of] != nil && !bringsSlots {
		n.Of = old.Of
	}
	for _, other := range m.Nodes {
		if other.Of == old.ID {
			other.Of = n.ID
		}
	}
}

// Endpoint returns the host for client redirects, according to cluster-preferred-endpoint-type: the
// node's address, its hostname ("?" if it has none), or "", which tells clients to keep their
// current host.
func (n *Node) Endpoint(preferred string) string {
	switch preferred {
	case "hostname":
		if n.Hostname == "" {
			return "?"
		}
		return n.Hostname
	case "unknown-endpoint":
		return ""
	}
	return n.Host
}

// ClientPort returns the TLS port if tls is set and the node has one, and Port otherwise.
func (n *Node) ClientPort(tls bool) int {
	if tls && n.TLSPort != 0 {
		return n.TLSPort
	}
	return n.Port
}
