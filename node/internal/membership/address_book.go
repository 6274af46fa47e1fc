package membership

import (
	"encoding/json"
	"maps"
	"net"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/node/datadir"
	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store/checksum"
)

// Nodes can restart with new IP addresses, and must find each other again before they can elect a
// leader. This file is a node's address book. It is filled by hellos: requests on the peer port
// that a node answers with its identity.
//
// The slot map has the address of every node, but changing the map requires a leader, and the Raft
// configurations change even later. Each node therefore discovers its peers itself: in each round
// of address_discovery.go, it sends a hello to candidate addresses and stores who responds.
// Connections to a node always use the address where it was last found.
//
// Candidates come from the slot map, the control group's configuration, the initial map, announced
// host names, the initial node list, incoming hellos, and hints from other nodes. Hints are the
// only way for two nodes that move at the same time to find each other. Host names are resolved on
// every attempt, so nodes with names find each other even if all addresses change. A single node
// that moves is found because it contacts the others.
//
// An address is used only after the node has responded there, because an advertised address may be
// wrong or reachable from only some peers. A working address is kept unless the same process also
// responds at its advertised address.

// book holds the addresses of other nodes. All maps are keyed by node ID. It is safe for concurrent
// use.
type book struct {
	found atomic.Pointer[map[string]string] // Where each node last responded. Copy on write.

	mu sync.Mutex
	// Host name and port from the slot map, for when the map is unavailable. Copy on write.
	names map[string]string
	said  map[string]string // The address that each member advertises.
	// All addresses that responded in the last round. The slices are immutable.
	all map[string][]string
	// Where peers have found the members that this node is missing. The entry for this node's own
	// ID lets it detect another process that runs with the same ID.
	hints map[string][]string
}

// OpenBook loads the saved addresses. They are only a cache, so an unreadable file counts as empty.
func (ad *Addresses) OpenBook() {
	found, names := map[string]string{}, map[string]string{}
	saved, err := datadir.ReadAddresses(ad.n.Options.Dir)
	if err != nil {
		ad.n.Log.Warn("cannot read the file with the other nodes' addresses; discovering them again", "reason", err)
	}
	for id, e := range saved {
		if e.Found != "" {
			found[id] = e.Found
		}
		if e.Name != "" {
			names[id] = e.Name
		}
	}
	ad.book.names, ad.book.said, ad.book.all, ad.book.hints = names, map[string]string{}, map[string][]string{}, map[string][]string{}
	ad.book.found.Store(&found)
}

// keepBook replaces the discovered addresses and host names, and saves them if they changed.
func (ad *Addresses) keepBook(found, names map[string]string) {
	if !ad.book.replace(found, names) {
		return
	}
	nodes := map[string]datadir.Known{}
	for id, addr := range found {
		nodes[id] = datadir.Known{Found: addr, Name: names[id]}
	}
	for id, name := range names {
		nodes[id] = datadir.Known{Found: found[id], Name: name}
	}
	text, err := json.MarshalIndent(map[string]any{"nodes": nodes}, "", "  ")
	if err == nil {
		err = datadir.WriteFile(filepath.Join(ad.n.Options.Dir, datadir.AddressesFile), checksum.AddJSON(text))
	}
	if err != nil {
		ad.n.Log.Warn("cannot save the other nodes' addresses", "reason", err)
	}
}

// Resolve returns the address to dial for a node. addr is the caller's possibly outdated address.
// It is called for every message to a peer.
func (ad *Addresses) Resolve(id, addr string) string {
	if id == "" {
		return addr
	}
	if found := (*ad.book.found.Load())[id]; found != "" {
		return found
	}
	if node := ad.n.Map().Nodes[id]; node != nil {
		return node.PeerAddr()
	}
	return addr
}

// knownName returns the last known host name of a node, or "".
func (ad *Addresses) knownName(id string) string {
	host, _, _ := net.SplitHostPort(ad.book.allNames()[id])
	return host
}

// heard records the address that a node advertises.
func (ad *Addresses) heard(id string, self *slots.Node) {
	if self == nil || self.Host == "" || self.PeerPort == 0 || id == ad.n.ID() || !ad.isMember(id) {
		return
	}
	if addr := self.PeerAddr(); ad.book.says(id, addr) && ad.Resolve(id, "") != addr {
		ad.Renamed() // Wake the discovery loop.
	}
}

// isMember reports whether a node is in the slot map, or may still appear in it.
func (ad *Addresses) isMember(id string) bool {
	expected := ad.expectedMembers()
	return ad.n.Map().Nodes[id] != nil || slices.ContainsFunc(expected, func(s raft.Server) bool { return string(s.ID) == id })
}

// expectedMembers returns the members of the control group while the slot map may be incomplete: until
// that group has a leader and has applied a map. Call it before reading the map.
func (ad *Addresses) expectedMembers() []raft.Server {
	c := ad.n.Control()
	if c == nil {
		return nil
	}
	if leader, _ := c.Leader(); leader != "" && ad.n.Map().Cluster != "" {
		return nil // The map contains no replaced nodes.
	}
	return c.Members()
}

// members returns the recorded addresses of the other cluster members, by node ID.
func (ad *Addresses) members() map[string][]string {
	out, expected := map[string][]string{}, ad.expectedMembers()
	add := func(id, addr string) {
		if id != ad.n.ID() && !slices.Contains(out[id], addr) {
			out[id] = append(out[id], addr)
		}
	}
	for id, node := range ad.n.Map().Nodes {
		add(id, node.PeerAddr())
		if name := nameOf(node); name != "" {
			add(id, name)
		}
	}
	if expected == nil {
		return out
	}
	for _, s := range expected {
		add(string(s.ID), string(s.Address))
	}
	for id, name := range ad.book.allNames() {
		if out[id] != nil {
			add(id, name)
		}
	}
	return out
}

// nameOf returns a node's announced host name with its peer port, or "" if it has no name.
func nameOf(node *slots.Node) string {
	if node.Hostname == "" {
		return ""
	}
	return net.JoinHostPort(node.Hostname, strconv.Itoa(node.PeerPort))
}

// AnswerHello records the sender's address and returns the addresses of the nodes that it is
// looking for. If the request has no sender address, it returns the connected members instead.
// From those, the sender can tell that a node is running even if it cannot reach that node.
func (ad *Addresses) AnswerHello(from string, who core.HelloRequest) (up []string, found map[string][]string) {
	if who.Self != nil {
		ad.heard(from, who.Self)
		return nil, ad.book.answeredAt(who.Find)
	}
	for id := range ad.n.Map().Nodes {
		if id != ad.n.ID() && ad.n.Mux.Up(id) {
			up = append(up, id)
		}
	}
	return up, nil
}

// replace sets the discovered addresses and host names, and reports whether they changed.
func (b *book) replace(found, names map[string]string) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	same := maps.Equal(names, b.names) && maps.Equal(found, *b.found.Load())
	b.names = names
	if !same {
		b.found.Store(&found)
	}
	return !same
}

// allNames returns the host names by node ID.
func (b *book) allNames() map[string]string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.names
}

// says records a member's advertised address and reports whether it changed.
func (b *book) says(id, addr string) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	before := b.said[id]
	b.said[id] = addr
	return before != addr
}

// placesOf holds candidate addresses of a node besides the recorded ones.
type placesOf struct {
	said  string // Advertised by the node itself, or "".
	hints []string
}

func (b *book) places(id string) placesOf {
	b.mu.Lock()
	defer b.mu.Unlock()
	return placesOf{b.said[id], slices.Clone(b.hints[id])}
}

// answeredAt returns the addresses at which the given nodes responded in their last round.
func (b *book) answeredAt(ids []string) map[string][]string {
	b.mu.Lock()
	defer b.mu.Unlock()
	found := map[string][]string{}
	for _, id := range ids {
		if at := b.all[id]; at != nil {
			found[id] = at
		}
	}
	return found
}

// looked records where nodes responded, and drops the addresses of nodes that are no longer
// members. It keeps all non-empty hints, since those for this node's own ID belong to no entry of
// members.
func (b *book) looked(at map[string][]string, members map[string][]string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	maps.Copy(b.all, at)
	maps.DeleteFunc(b.all, func(id string, _ []string) bool { return members[id] == nil })
	maps.DeleteFunc(b.hints, func(_ string, at []string) bool { return len(at) == 0 })
	maps.DeleteFunc(b.said, func(id, _ string) bool { return members[id] == nil })
}

// hear records address hints from peers.
func (b *book) hear(hints map[string][]string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	maps.Copy(b.hints, hints)
}
