package core

import (
	"github.com/quorate/quorate/slots"
)

// SelfAt returns this node's description at the given address, with the announce directives
// applied.
func (c *Core) SelfAt(as Address) slots.Node {
	self := slots.Node{ID: c.ID(), Host: as.Host, Port: as.Port, PeerPort: as.PeerPort, Witness: c.Options.Witness}
	if c.WantsToWitness() {
		self.Witness, self.Serves = true, true
	}
	if c.Options.Announced == nil {
		return self
	}
	a := c.Options.Announced()
	if a.Host != "" {
		self.Host = a.Host
	}
	if a.Port != 0 {
		self.Port = a.Port
	}
	if a.PeerPort != 0 {
		self.PeerPort = a.PeerPort
	}
	self.Hostname, self.TLSPort, self.Replica, self.Zone = a.Hostname, a.TLSPort, a.Replica, a.Zone
	return self
}

// SelfFor returns this node's description as advertised to the peer at addr.
func (c *Core) SelfFor(addr string) slots.Node {
	as := c.Options.Self
	if c.Options.HostFor != nil {
		if host := c.Options.HostFor(addr); host != "" {
			as.Host = host
		}
	}
	return c.SelfAt(as)
}
