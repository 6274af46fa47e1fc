package placement

import (
	"context"
	"encoding/binary"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/slots"
)

// Health tracks which nodes are reachable, which groups have a majority, and which disks are full
// or slow.
type Health struct {
	n        *core.Core
	leaders  *core.Leaders
	replicas *core.Replicas
	coverage atomic.Pointer[coverage]
	// Neither this node nor a reachable peer hears a control leader, and this node has had none for
	// NodeTimeout; see QuorumMonitor.
	cutOff       atomic.Bool
	room         room
	slow         slowDisk
	lastContacts lastContacts
	quorumLosses quorumLosses
}

// NewHealth returns the Health of a node.
func NewHealth(n *core.Core, leaders *core.Leaders, replicas *core.Replicas) Health {
	return Health{n: n, leaders: leaders, replicas: replicas}
}

// RegisterServices registers this part's handlers on the peer port.
func (h *Health) RegisterServices() {
	h.n.Mux.Handle(core.SvcReaches, h.serveReaches)
	h.n.Mux.Handle(core.SvcCaughtUp, h.serveCaughtUp)
	h.n.Mux.Handle(core.SvcAdvance, h.serveAdvance)
	h.n.Mux.HandleInline(core.SvcLeading, h.serveLeading)
	h.n.Mux.HandleInline(core.SvcWriteTime, h.serveWriteTime)
}

// The control leader, which leads the Raft group that stores the slot map, decides which nodes have
// failed. It pings them continuously, because a machine that loses power closes no connections. A
// silent node may be alive behind a broken link. Clients should then still be sent to it, and it
// should not be replaced. The leader therefore also asks other nodes, and as in Redis, a node has
// failed only if most live nodes cannot reach it. In a large cluster, it asks a sample.

// lastContacts records which nodes have reached which, and when. The zero value is ready to use,
// and it is safe for concurrent use.
type lastContacts struct {
	mu sync.Mutex
	by map[string]map[string]time.Time // Keyed by target, then by observer.
}

// contactLasts is how long a peer's report is valid. Each check of the nodes asks again.
const contactLasts = 4 * core.ReconcileInterval

func (s *lastContacts) add(node, by string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.by == nil {
		s.by = map[string]map[string]time.Time{}
	}
	if s.by[node] == nil {
		s.by[node] = map[string]time.Time{}
	}
	s.by[node][by] = time.Now()
}

// last returns when by last reached node, or the zero time.
func (s *lastContacts) last(node, by string) time.Time {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.by[node][by]
}

// keep drops the entries of nodes that have left the cluster.
func (s *lastContacts) keep(nodes map[string]*slots.Node) {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.by, func(id string, _ map[string]time.Time) bool { return nodes[id] == nil })
}

// ping contacts a node without blocking. Any response counts as contact.
func (h *Health) ping(node *slots.Node) {
	h.n.Mux.Go(node.ID, node.PeerAddr(), core.SvcStatus, make([]byte, 4), h.n.Options.NodeTimeout, func(_ []byte, err error) {
		if err == nil {
			h.lastContacts.add(node.ID, h.n.ID())
		}
	})
}

// reachedByOthers reports whether at least half of the live nodes recently reached a node that this
// one cannot reach. If ask is set, it also requests new reports.
func (h *Health) reachedByOthers(m *slots.Map, id string, ask bool) bool {
	live, reach := 1, 0 // Count this node.
	for _, other := range m.NodeIDs() {
		to := m.Nodes[other]
		if other == id || other == h.n.ID() || to.Failed {
			continue
		}
		if live > core.SampleSize {
			break
		}
		live++
		if time.Since(h.lastContacts.last(id, other)) < contactLasts {
			reach++
		}
		if !ask {
			continue
		}
		h.n.Mux.Go(other, to.PeerAddr(), core.SvcReaches, []byte(id), contactLasts, func(b []byte, err error) {
			if err == nil && len(b) == 1 && b[0] == 1 {
				h.lastContacts.add(id, other)
			}
		})
	}
	return reach > 0 && 2*reach >= live
}

// serveReaches implements core.SvcReaches.
func (h *Health) serveReaches(ctx context.Context, _ string, req []byte) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, contactLasts/2)
	defer cancel()
	if to := h.n.Map().Nodes[string(req)]; to != nil {
		if _, err := h.n.Mux.Call(ctx, to.ID, to.PeerAddr(), core.SvcStatus, make([]byte, 4)); err == nil {
			return []byte{1}, nil
		}
	}
	return []byte{0}, nil
}

// setCutOff records whether this node is cut off from the control leader.
func (h *Health) setCutOff(cut bool) { h.cutOff.Store(cut) }

// IsCutOff reports whether this node is cut off, so that its view of the cluster may be stale.
func (h *Health) IsCutOff() bool { return h.cutOff.Load() }

// Tolerate sets the time within which a silent primary is replaced, in place of
// Options.ReplaceWithin. The Sentinel API passes the down-after time of the Sentinels that monitor
// this server, so that failovers follow their setting. Zero removes the override.
func (h *Health) Tolerate(within time.Duration) { h.n.SetFailoverTimeout(within) }

// serveLeading implements core.SvcLeading. The request is a group ID (4 bytes), and the reply is 1
// if this node leads that group, and 0 otherwise. Followers ask it of a leader that may have
// restarted, and health checks ask it to learn whether a shard is available. It runs on the
// connection's read loop and must not block.
func (h *Health) serveLeading(_ string, req, dst []byte) []byte {
	if len(req) == 4 {
		if r := h.n.Replica(binary.BigEndian.Uint32(req)); r != nil && r.Leading() {
			return append(dst, 1)
		}
	}
	return append(dst, 0)
}

// serveAdvance implements core.SvcAdvance.
func (h *Health) serveAdvance(_ context.Context, _ string, req []byte) ([]byte, error) {
	if len(req) == 4 {
		if r := h.n.Replica(binary.BigEndian.Uint32(req)); r != nil && r.Leading() {
			r.Spread()
		}
	}
	return nil, nil
}

// serveCaughtUp implements core.SvcCaughtUp.
func (h *Health) serveCaughtUp(ctx context.Context, _ string, req []byte) ([]byte, error) {
	if len(req) == 12 {
		r := h.n.Replica(binary.BigEndian.Uint32(req))
		if r != nil && r.AwaitCaughtUp(ctx, binary.BigEndian.Uint64(req[4:])) {
			return []byte{1}, nil
		}
	}
	return []byte{0}, nil
}
