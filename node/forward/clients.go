package forward

import (
	"context"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/quorate/quorate/transport/peer"
)

// In plain mode, several nodes appear to clients as one server, so commands such as CLIENT LIST
// cover the clients of all nodes. This file carries the requests for that (see
// transport/other_nodes.go), and maps client IDs to nodes.

// unresponsiveBackoff is how long a node is skipped after a request to it has timed out. Otherwise
// every published message would wait for that node until it is marked as failed.
const unresponsiveBackoff = 2 * time.Second

// unresponsiveNodes records the time of each node's last timeout.
type unresponsiveNodes struct {
	mu    sync.Mutex
	since map[string]time.Time
}

// Servers gives access to the servers of the other nodes in plain mode. It implements
// transport.Others.
type Servers struct{ fw *Forwarder }

// Servers returns the servers of the other nodes.
func (fw *Forwarder) Servers() *Servers { return &Servers{fw} }

// Nodes implements transport.Others. It returns the other nodes that have clients and can be
// expected to answer.
func (s *Servers) Nodes() (ids []string) {
	silent := &s.fw.unresponsive
	silent.mu.Lock()
	defer silent.mu.Unlock()
	for id, to := range s.fw.n.Map().Nodes {
		if id != s.fw.n.ID() && !to.Failed && !to.Sentinel() && time.Since(silent.since[id]) > unresponsiveBackoff {
			ids = append(ids, id)
		}
	}
	return ids
}

// Ask implements transport.Others.
func (s *Servers) Ask(node string, request []byte, limit time.Duration, done func([]byte, error)) {
	to := s.fw.n.Map().Nodes[node]
	if to == nil {
		done(nil, errors.New("no such node"))
		return
	}
	s.fw.n.Mux().Go(node, to.PeerAddr(), SvcServer, request, limit, func(b []byte, err error) {
		if errors.Is(err, peer.ErrTimeout) {
			silent := &s.fw.unresponsive
			silent.mu.Lock()
			if silent.since == nil {
				silent.since = map[string]time.Time{}
			}
			silent.since[node] = time.Now()
			silent.mu.Unlock()
		}
		done(b, err)
	})
}

// Slow implements transport.Others. It returns a primary on which a forwarded batch has been
// running for long, or "". Sessions ask that node whether a script is keeping it busy. Unresponsive
// nodes are omitted, because the clients of all shards would wait for their answer.
func (s *Servers) Slow() string {
	for f := range s.fw.all() {
		if f.slow.Load() <= 0 {
			continue
		}
		if to := f.Leader(); to != nil && s.fw.n.Mux().Up(to.ID) && slices.Contains(s.Nodes(), to.ID) {
			return to.ID
		}
	}
	return ""
}

// svcCatchUp returns once the node's replica of the first shard has caught up: nothing -> nothing.
const svcCatchUp byte = 44

// CatchUpOthers waits until the other nodes have applied all writes to the first shard that were
// acknowledged before the call. It gives up on a node after limit.
func (fw *Forwarder) CatchUpOthers(limit time.Duration) {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	var calls sync.WaitGroup
	for id, to := range fw.n.Map().Nodes {
		if id != fw.n.ID() && fw.n.Mux().Up(id) {
			calls.Go(func() { _, _ = fw.n.Mux().Call(ctx, id, to.PeerAddr(), svcCatchUp, nil) }) // Bounded by limit.
		}
	}
	calls.Wait()
}

func (fw *Forwarder) serveServer(_ context.Context, _ string, req []byte) ([]byte, error) {
	if fw.opt.OnServer == nil {
		return nil, errors.New("this node has no server")
	}
	return fw.opt.OnServer(req)
}

// clientBits is the width of the per-node counter in a client ID. An overflow may run into the IDs
// of another node.
const clientBits = 32

// FirstClient returns the ID that precedes this node's first client ID. In plain mode, clients
// refer to each other by ID across nodes, so the upper bits come from the node ID. Only 20 bits are
// used, because some languages have 53-bit integers. Two nodes collide in about one of 100,000
// five-node clusters.
func (fw *Forwarder) FirstClient() int64 {
	if fw.Group() == nil {
		return 0
	}
	return firstClient(fw.n.ID())
}

func firstClient(node string) int64 {
	id, err := hex.DecodeString(node)
	if err != nil || len(id) < 4 {
		return 0
	}
	return int64(binary.BigEndian.Uint32(id)>>12) << clientBits
}

// NodeOf implements transport.Others.
func (s *Servers) NodeOf(client int64) string {
	for id := range s.fw.n.Map().Nodes {
		if id != s.fw.n.ID() && firstClient(id)>>clientBits == client>>clientBits {
			return id
		}
	}
	return ""
}
