package state

import (
	"net"
	"slices"
	"time"
)

// Adoption tracks the takeover of a manually deployed Quorate server by a managed database. The
// database's members join that server, so ordinary replication copies the data, and both they and
// the original nodes serve clients.
type Adoption struct {
	// Nodes are the original nodes that have yet to be removed. Once none is left, the members take
	// over their ports and encrypt the links between members.
	Nodes []*Former `json:"nodes"`
	// Moved is when a member was last told to take over the server's port on its machine. Managers
	// of release 0.5.0 measure a waiting period from it.
	Moved time.Time `json:"moved,omitzero"`
	// Off cancels the adoption: the members leave, and the server keeps its original nodes.
	Off bool `json:"off,omitempty"`
	// Key is the password of a temporary user that may shut down nodes and remove members. The
	// owner's password is not stored.
	Key string `json:"key"`
	// TLS is nil if the server does not use TLS.
	TLS *FormerTLS `json:"tls,omitempty"`
}

// FormerTLS is the TLS configuration of a server that is being adopted.
type FormerTLS struct {
	Clients bool `json:"clients,omitempty"` // TLS for clients
	Links   bool `json:"links,omitempty"`   // TLS between nodes
	// Own is a certificate that the original nodes accept from a peer, or nil if none was supplied.
	// Authorities holds the CAs of the nodes' certificates, in PEM.
	Own         *Identity `json:"own,omitempty"`
	Authorities string    `json:"authorities,omitempty"`
	// Left is set once the members present their machines' certificates to each other instead of
	// Own.
	Left bool `json:"left,omitempty"`
}

// Former is an original node of a server that is being adopted.
type Former struct {
	ID      string `json:"id"`      // the node ID
	Address string `json:"address"` // for clients
	// Drained means that the members have all the node's data, so its port may be reused once it is
	// free.
	Drained bool `json:"drained,omitempty"`
}

// On reports whether an original node that is not drained occupies the database's port on m.
func (a *Adoption) On(m *Machine) bool {
	return a != nil && slices.ContainsFunc(a.Nodes, func(n *Former) bool { return !n.Drained && n.on(m) })
}

func (f *Former) on(m *Machine) bool {
	host, _, err := net.SplitHostPort(f.Address)
	// A machine with a port offset uses another port, so there is no conflict.
	return err == nil && m.PortOffset == 0 && (host == m.Address || slices.Contains(m.External, host))
}

// LinksByTheirs reports whether members must present a certificate from the adopted server's CA to
// each other and to the original nodes.
func (a *Adoption) LinksByTheirs() bool {
	return a != nil && a.TLS != nil && a.TLS.Links && !a.TLS.Left
}

// PortOf returns a member's client port: the database's port, or a temporary one while a node of
// the adopted server occupies it.
func (d *Database) PortOf(m *Member) int {
	if m.Port != 0 {
		return m.Port
	}
	return d.Wanted.Port
}

// temporaryPort returns Member.Port for a new member: 0, unless an adopted node occupies the
// database's port on the machine. It allocates from the top of the range, because new databases
// allocate from the bottom.
func (s *State) temporaryPort(d *Database, machine int) int {
	if !d.Adoption.On(s.Machines[machine]) {
		return 0
	}
	taken := s.Ports()
	s.markConflicts(taken, d.Wanted.Port)
	port := LastPort
	for taken[port] {
		port--
	}
	return port
}
