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

// In plain mode on several nodes their servers ask each other about their clients: see transport/other_nodes.go.

// silence is for how long a node isn't asked that has let a question time out. Who publishes would otherwise wait for it
// with each message until it counts as failed.
const silence = 2 * time.Second

// silent is when nodes have let a question time out.
type silent struct {
	mu    sync.Mutex
	since map[string]time.Time
}

// Servers are those of plain mode's other nodes for this one's (transport.Others). While the node is alone there are none.
type Servers struct{ fw *Forwarder }

// Servers returns the servers of the other nodes.
func (fw *Forwarder) Servers() *Servers { return &Servers{fw} }

// Nodes implements transport.Others.
func (s *Servers) Nodes() (ids []string) {
	silent := &s.fw.silent
	silent.mu.Lock()
	defer silent.mu.Unlock()
	for id, to := range s.fw.n.Map().Nodes {
		if id != s.fw.n.ID() && !to.Failed && !to.Sentinel() && time.Since(silent.since[id]) > silence {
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
			silent := &s.fw.silent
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

// Slow implements transport.Others. It omits silent nodes, because the clients of all shards wait for
// the answer.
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

func (fw *Forwarder) serveServer(_ context.Context, _ string, req []byte) ([]byte, error) {
	if fw.opt.OnServer == nil {
		return nil, errors.New("this node has no server")
	}
	return fw.opt.OnServer(req)
}

// clientBits is how many clients a node numbers before it might use a number of another node.
const clientBits = 32

// FirstClient returns the number before that of this node's first client. On several nodes in plain mode clients find each
// other by their numbers, so that the upper bits are drawn from the node's ID: 20, as some languages have integers
// of 53 bits only. In one of 100,000 clusters of five nodes two draw the same.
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
