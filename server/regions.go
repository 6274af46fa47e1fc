package server

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net"
	"strconv"

	"github.com/quorate/quorate/admin/rdbfile"
	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/node"
	"github.com/quorate/quorate/regions"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
	"github.com/quorate/quorate/transport"
)

// This file connects the server to multi-region replication (docs/regions.md). Each region is a
// separate server with its own Raft groups, and the regions exchange writes and Pub/Sub messages
// asynchronously. regions.Server and regions.Clients document the methods of the two adapters.

// region adapts a node to the interface that package regions needs for multi-region replication.
type region struct {
	n      *node.Node
	cfg    *config.Config
	notice *rdbfile.Notice
}

func (r region) Groups() transport.Group {
	if r.n.Router.Cluster() {
		return nil
	}
	g, _ := (&router{n: r.n}).Route(0)
	return g
}

func (r region) First() *store.Group {
	if r.n.Router.Cluster() {
		return nil
	}
	return r.n.Groups()[slots.FirstGroup]
}

func (r region) Replicas() map[uint32]*store.Group { return r.n.Groups() }

func (r region) Addresses() (all []string) {
	cfg := r.cfg.Current()
	add := func(n *slots.Node) {
		if n.Port+n.TLSPort == 0 { // A standalone node has not announced an address.
			n = &slots.Node{Port: int(cmp.Or(cfg.Announce.Port, cfg.Port)), TLSPort: int(cmp.Or(cfg.Announce.TLSPort, cfg.TLS.Port))}
		}
		all = append(all, net.JoinHostPort(n.Host, strconv.Itoa(n.ClientPort(cfg.Region.TLS))))
	}
	m := r.n.Map()
	for _, id := range m.NodeIDs() {
		if n := m.Nodes[id]; !n.Leaving && (!n.Witness || n.Serves) {
			add(n)
		}
	}
	if self := r.n.Self(); len(all) == 0 {
		add(&self)
	}
	return all
}

func (r region) Recovered() (string, bool) {
	m := r.n.Map()
	if n := len(m.Supersedes); n > 0 {
		return m.Supersedes[n-1].Cluster, true
	}
	return "", m.Cluster != ""
}

func (r region) Dump(w io.Writer) error {
	return r.n.Files.Dump(w, rdbfile.Kind(r.cfg.Current(), r.notice), nil, nil)
}

func (r region) Level() rules.Level { return r.n.Level() }

// regionClients gives package regions access to the client server, which is created after it.
type regionClients struct{ s *server }

func (c regionClients) Anonymous(client int64) bool { return c.s.clients.Anonymous(client) }

func (c regionClients) AskNodes(request []byte) [][]byte {
	return c.s.clients.AskRegionNodes(request)
}

func (c regionClients) Protected() bool {
	cfg := c.s.cfg.Current()
	onlyTLS := cfg.Port == 0 || cfg.TLS.Clients == transport.OnlyTLS
	return onlyTLS && cfg.TLS.AuthClients == "yes" || !c.s.clients.AnonymousMayWrite()
}

// spread forwards a client's Pub/Sub message to the other nodes and regions.
func (s *server) spread(channel, payload []byte) error {
	if err := s.node.PubSub.Spread(channel, payload); err != nil {
		return err
	}
	s.regions.Publish(channel, payload)
	return nil
}

// deliver publishes a message from another region to this region's subscribers.
func (s *server) deliver(channel, payload []byte) {
	// The message may be too large for other nodes, but its publisher already has a reply.
	_ = s.node.PubSub.Spread(channel, payload)
	s.clients.Publish(channel, payload)
}

// asleep reports whether the node has yet to contact the other regions after startup, and so must
// not write. Shards may call it before s.regions exists, and the configuration then decides.
func (s *server) asleep() bool {
	if s.events.srv.Load() == nil {
		return regions.MayBeRegion(s.cfg.Current())
	}
	return s.regions.Asleep()
}

// captureHead implements regions.Options.CaptureHead.
func (s *server) captureHead(ctx context.Context, db int, name string) (string, bool, error) {
	id, err := s.node.Captures.Head(ctx, db, name)
	return id.String(), errors.Is(err, node.ErrCaptureSecondary), err
}
