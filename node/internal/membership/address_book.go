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

// Where the other nodes are. The slot map says it, but only a cluster with a leader can change the map, and Raft's
// configurations are changed after the map. So each node finds the others itself: it asks at every address where one
// may be who answers there, and keeps what it learns. Every connection to a node goes where it was found last.
//
// Places to ask are those of the map, of the control group's configuration and of the first map, the names that nodes
// announce, the list of initial nodes, what nodes say of themselves when they ask, and where others have found the one that
// is missing: two that move at the same time have nothing but common acquaintances. Names are resolved anew each time.
// So nodes that all come back with other addresses find each other if they have names; and a node that
// comes back alone is found because it asks the others.
//
// An address counts only once the node has answered there: what a node says of itself may be wrong, or lead only to
// some of the others. While it answers where it was, that place stays, unless the same process answers at the one it says.

// book holds where other nodes are. Safe for concurrent use.
type book struct {
	found atomic.Pointer[map[string]string] // by ID, where a node has answered last; replaced, never changed

	mu    sync.Mutex
	names map[string]string   // by ID, a name that leads to a node, with its port: what the map says, for when it can't be read; replaced, never changed
	said  map[string]string   // by ID, where a member says that it is
	all   map[string][]string // by ID, every place at which it has answered when it was last asked; the lists never change
	hints map[string][]string // by ID, where others have found members that are missing here, and nodes with the ID of this one
}

// OpenBook reads what was found before. It is only of use: a file that can't be read is as none.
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

// keepBook replaces what was found, and the names.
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

// Resolve returns where to connect to a node, for which the caller has an address that may be old. It is called for
// each message to another node.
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

// knownName returns the name by which a node was found last, "" if it has none.
func (ad *Addresses) knownName(id string) string {
	host, _, _ := net.SplitHostPort(ad.book.allNames()[id])
	return host
}

// heard notes where a node says that it is.
func (ad *Addresses) heard(id string, self *slots.Node) {
	if self == nil || self.Host == "" || self.PeerPort == 0 || id == ad.n.ID() || !ad.isMember(id) {
		return
	}
	if addr := self.PeerAddr(); ad.book.says(id, addr) && ad.Resolve(id, "") != addr {
		ad.Renamed() // wakes the loop that looks
	}
}

// isMember reports whether members has a node.
func (ad *Addresses) isMember(id string) bool {
	if ad.n.Map().Nodes[id] != nil {
		return true
	}
	c := ad.n.Control()
	if c == nil {
		return false
	}
	leader, _ := c.Leader()
	return leader == "" && slices.ContainsFunc(c.Members(), func(s raft.Server) bool { return string(s.ID) == id })
}

// members returns the other members of the cluster, by ID, with the addresses that are written down for them.
func (ad *Addresses) members() map[string][]string {
	out := map[string][]string{}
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
	c := ad.n.Control()
	if c == nil {
		return out
	}
	if leader, _ := c.Leader(); leader != "" {
		return out // the map is complete, and has no node that was replaced
	}
	for _, s := range c.Members() {
		add(string(s.ID), string(s.Address))
	}
	for id, name := range ad.book.allNames() {
		if out[id] != nil {
			add(id, name)
		}
	}
	return out
}

// nameOf returns the name that a node announces, with its port for other nodes, "" if it has none.
func nameOf(node *slots.Node) string {
	if node.Hostname == "" {
		return ""
	}
	return net.JoinHostPort(node.Hostname, strconv.Itoa(node.PeerPort))
}

// AnswerHello hears who asks, and returns where those have answered that he looks for. Who doesn't say where he is himself gets the members that this node is
// connected with instead.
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

// hintsFor returns where others have found a node.
func (ad *Addresses) hintsFor(id string) []string { return ad.book.places(id).hints }

// replace replaces what was found, and the names. False: it was the same before.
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

// allNames returns the names that lead to nodes, by ID.
func (b *book) allNames() map[string]string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.names
}

// says notes where a member says that it is, and reports whether that is news.
func (b *book) says(id, addr string) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	before := b.said[id]
	b.said[id] = addr
	return before != addr
}

// placesOf are where a node may be beside what is written down.
type placesOf struct {
	said  string // by itself; "": it has said nothing
	hints []string
}

func (b *book) places(id string) placesOf {
	b.mu.Lock()
	defer b.mu.Unlock()
	return placesOf{b.said[id], slices.Clone(b.hints[id])}
}

// answeredAt returns where nodes have answered when they were last asked, those that have.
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

// looked notes at which places nodes have answered, and forgets what those say that are no members.
func (b *book) looked(at map[string][]string, members map[string][]string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	maps.Copy(b.all, at)
	maps.DeleteFunc(b.all, func(id string, _ []string) bool { return members[id] == nil })
	maps.DeleteFunc(b.hints, func(_ string, at []string) bool { return len(at) == 0 })
	maps.DeleteFunc(b.said, func(id, _ string) bool { return members[id] == nil })
}

// hear notes where others have found nodes.
func (b *book) hear(hints map[string][]string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	maps.Copy(b.hints, hints)
}
