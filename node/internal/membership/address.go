package membership

import (
	"context"
	"fmt"
	"net"
	"time"

	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots"
)

// Addresses determines this node's advertised address and tracks the addresses of the other nodes.
type Addresses struct {
	n       core.MapWriter
	book    book          // Addresses of the other nodes.
	renamed chan struct{} // Signals that the advertised address may have changed.
}

// NewAddresses returns the Addresses of a node.
func NewAddresses(n core.MapWriter) Addresses {
	return Addresses{n: n, renamed: make(chan struct{}, 1)}
}

// A node takes its advertised address from the first of these sources that applies:
//
//   - The announce directives, such as cluster-announce-ip.
//   - The entry of the initial node list at which this process responds. This also works behind a
//     port mapping and with a host name.
//   - The local address that the node uses to reach its peers.
//
// The address can change while the node is running or stopped. From rules.NodeAddresses on, the
// node reports the change and the slot map is updated. At lower levels, the map keeps the address
// with which the node joined.

// AddressLoop keeps the address book and this node's address in the slot map up to date, until the
// node stops. Each iteration runs a discovery round (search.look in address_discovery.go), which
// asks candidate addresses which node is there. That finds members that have moved, and this node's
// own entry in the initial node list.
func (ad *Addresses) AddressLoop() {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	s := newSearch(ad)
	for {
		rarely := s.look(ctx)
		ad.lookForDuplicate()
		ad.rename(s)
		ad.reportAddress(ctx, s)
		// The round has returned the delay until the next. Pace shortens that to at most a second
		// while nodes, leaders or the slot map are changing.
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

// lookForDuplicate ends this process if it has no leader, and its peers have found another process with
// its identity. Of two such processes, the peers use only one, and they may change to it at any time.
func (ad *Addresses) lookForDuplicate() {
	if c := ad.n.Control(); c != nil {
		if leader, _ := c.Leader(); leader != "" {
			return
		}
	}
	for _, place := range ad.book.places(ad.n.ID()).hints {
		_, _ = ad.isAt(place) // Any other result means that the hint is outdated, or is this process.
	}
}

// isAt reports whether this process responds at addr, and if not, why. It does not return if
// another process with this node's identity responds.
func (ad *Addresses) isAt(addr string) (bool, error) {
	if addr == "" {
		return false, nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	var h core.Hello
	err := ad.n.Call(ctx, "", addr, core.SvcHello, struct{}{}, &h)
	switch {
	case err != nil:
		return false, err
	case h.Process == ad.n.ProcessID:
		return true, nil
	case h.Node == ad.n.ID():
		ad.n.Options.Fatal(fmt.Errorf("another process is running as node %s at %s: %s is a copy of its data", h.Node, addr, ad.n.Options.Dir))
	}
	return false, fmt.Errorf("node %s responds at that address", h.Node)
}

// Renamed signals that the advertised address may have changed. It does not block.
func (ad *Addresses) Renamed() {
	select {
	case ad.renamed <- struct{}{}:
	default:
	}
}

// rename recomputes the advertised address. A loopback address from the initial node list is not
// used once a member is on another machine, which could not reach it.
func (ad *Addresses) rename(s *search) {
	as := ad.n.Options.Self
	other := s.elsewhere() // The address of a member on another machine, or "".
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

// reportAddress updates the slot map if it has an outdated address for this node.
func (ad *Addresses) reportAddress(ctx context.Context, s *search) {
	m, self := ad.n.Map(), ad.n.Self()
	known := m.Nodes[self.ID]
	if known == nil {
		return
	}
	// Until discovery has found a member, a loopback address may be only the default (see rename). It
	// must not replace the address with which the node has joined.
	if isLoopback(self.Host) && !isLoopback(known.Host) && len(m.Nodes) > 1 && len(*ad.book.found.Load()) == 0 {
		return
	}
	if rules.OrFirst(m.Level).Has(rules.NodeAddresses) {
		// Take the node's status and role from the map, so that only its addresses are compared.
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
		s.moved = time.Now() // Do not warn yet: a new cluster's level may be about to rise.
	case time.Since(s.moved) > heldAddress && !s.reported:
		s.reported = true
		ad.n.Log.Warn("this node's address has changed, but the cluster cannot record that until all "+
			"nodes are upgraded: clients are still redirected to the old address",
			"known-at", known.Addr(), "now-at", self.Addr(), "feature-level", int(rules.OrFirst(m.Level)))
	}
}

// heldAddress is how long a node waits for the feature level to rise before it warns that its new
// address cannot be recorded.
const heldAddress = 10 * time.Second

func isLoopback(host string) bool {
	ip := net.ParseIP(host)
	return ip != nil && ip.IsLoopback() || host == "localhost"
}
