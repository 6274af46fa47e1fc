package membership

import (
	"context"
	"net"
	"time"

	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots"
)

// Addresses knows what this node is called, and where the others are.
type Addresses struct {
	n       core.MapWriter
	book    book          // where other nodes are
	renamed chan struct{} // what this node is called may have changed
}

// NewAddresses returns the Addresses of a node.
func NewAddresses(n core.MapWriter) Addresses {
	return Addresses{n: n, renamed: make(chan struct{}, 1)}
}

// What this node is called, in this order:
//
//   - what the operator announces (cluster-announce-ip and the like);
//   - its entry in the list of initial nodes: the one at which this process answers, which also finds it behind
//     a port that is mapped, and by a name;
//   - the host by which it reaches the others.
//
// Any of them may change while the node is away or runs. It then reports its new address, and the slot map follows, from
// rules.NodeAddresses on. Before, the map keeps the address that the node came with.

// AddressLoop keeps the address book, and what the cluster knows of this node's address.
func (ad *Addresses) AddressLoop() {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	s := newSearch(ad)
	for {
		rarely := s.look(ctx)
		ad.rename(s)
		ad.reportAddress(ctx, s)
		next, changed := ad.n.Pace.Next(min(rarely, time.Second), rarely)
		select {
		case <-ad.n.Stop:
			return
		case <-ad.renamed:
		case <-changed:
		case <-next:
		}
	}
}

// Renamed says that what this node is called may have changed. It doesn't wait.
func (ad *Addresses) Renamed() {
	select {
	case ad.renamed <- struct{}{}:
	default:
	}
}

// rename finds out what this node is called now.
func (ad *Addresses) rename(s *search) {
	as := ad.n.Options.Self
	other := s.elsewhere()
	switch {
	case s.entry != (core.Address{}) && (other == "" || !isLoopback(s.entry.Host)):
		as = s.entry
	case other != "" && ad.n.Options.HostFor != nil:
		if host := ad.n.Options.HostFor(other); host != "" {
			as.Host = host
		}
	}
	self := ad.n.SelfAt(as)
	if before := ad.n.SetSelf(self); before != self {
		ad.n.Log.Info("this node's address", "clients", self.Addr(), "nodes", self.PeerAddr(), "name", self.Hostname)
	}
}

// reportAddress has the map follow if it has another address for this node.
func (ad *Addresses) reportAddress(ctx context.Context, s *search) {
	m, self := ad.n.Map(), ad.n.Self()
	known := m.Nodes[self.ID]
	if known == nil {
		return
	}
	if rules.OrFirst(m.Level).Has(rules.NodeAddresses) {
		self.Keep(known)
		if self.Replica, self.Witness, self.Serves = known.Replica, known.Witness, known.Serves; self != *known {
			ad.n.TryPropose(ctx, slots.Change{Address: &self})
		}
		return
	}
	switch {
	case self.Addr() == known.Addr() && self.PeerAddr() == known.PeerAddr():
		s.moved = time.Time{}
	case s.moved.IsZero():
		s.moved = time.Now() // a new cluster may just be about to take the address
	case time.Since(s.moved) > heldAddress && !s.reported:
		s.reported = true
		ad.n.Log.Warn("this node's address has changed, but the cluster cannot record that until all "+
			"nodes are upgraded: clients are still redirected to the old address",
			"known-at", known.Addr(), "now-at", self.Addr(), "feature-level", int(rules.OrFirst(m.Level)))
	}
}

// heldAddress is how long a node waits for the feature level before it says that its address isn't taken.
const heldAddress = 10 * time.Second

func isLoopback(host string) bool {
	ip := net.ParseIP(host)
	return ip != nil && ip.IsLoopback() || host == "localhost"
}
