package slots

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// An address is data about a node and not its identity: one that comes back elsewhere keeps its place. But a node
// that has lost its disk has a new ID, and what shows that it is to have the place of the old one is its name or its
// address. Addresses are passed on, though, also to nodes that have nothing to do with the one before. So
// from rules.NodeAddresses on a new node takes a place only if all of this holds:
//
//   - It has the address for other nodes of the old one, or the name that only the old one has, with the same port.
//     Names count before addresses: two nodes that are called differently are two nodes.
//   - The old one has failed. While it hasn't, a node with its address is refused and asks again: either the old
//     one turns out to have failed, or it reports where it has gone.
//   - It isn't found anywhere else. The leader of the control group looks for it before it proposes the entry
//     (node/internal/core/join_check.go), as an entry can't look at the network.
//
// Addresses for clients say nothing: nodes behind one proxy share them, and with port 0 so did nodes of one host.

// address gives a node the address that it reports. Its place in the cluster stays.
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
	if old.Serves || moved.Serves { // the role may have changed since the node has looked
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

// Claim is a member whose place a new node may have a claim to.
type Claim struct {
	*Node
	Address bool // the new node has its address, else its name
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
	if named > 1 { // it isn't the name of a node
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

// enter adds a node by the rules above. It takes one place at the most: that of its address, if there is one. Slots that it
// brings with it go to a group of its own.
func (m *Map) enter(n *Node, brings []Range) (*Map, error) {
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
	}
	if brings != nil {
		if err := next.give(n.ID, brings); err != nil {
			return nil, err
		}
	}
	return next, nil
}

// Endpoint returns what clients are sent to, by cluster-preferred-endpoint-type: the node's address, its name, "?"
// if it has none, or "", by which they go on with the host that they have used.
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

// ClientPort returns the port for a client that speaks TLS or doesn't. Where there is none for it, it is the other.
func (n *Node) ClientPort(tls bool) int {
	if tls && n.TLSPort != 0 {
		return n.TLSPort
	}
	return n.Port
}
