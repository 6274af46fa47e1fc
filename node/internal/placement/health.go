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

// Health finds out which nodes answer, whether this one is part of a majority, and whether its disk has room.
type Health struct {
	n            *core.Core
	leaders      *core.Leaders
	replicas     *core.Replicas
	coverage     atomic.Pointer[coverage]
	cutOff       atomic.Bool // from the majority, for longer than an election: see outage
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
	h.n.Mux.HandleInline(core.SvcLeading, h.serveLeading)
	h.n.Mux.HandleInline(core.SvcWriteTime, h.serveWriteTime)
}

// The leader of the control group says which nodes have failed. It greets them all the time: a machine without power closes no
// connection. One that doesn't answer may be alive behind a link that has failed; then clients are to be sent there still, and
// nobody is to take its place. So the others are asked as well, and a node has failed when most of those that live don't reach it,
// as in Redis. In a large cluster a panel speaks for them.

// lastContacts is who has reached which nodes, and when. The zero value works; safe for concurrent use.
type lastContacts struct {
	mu sync.Mutex
	by map[string]map[string]time.Time // node, who has reached it
}

// contactLasts is for how long an answer of others counts. They are asked again with each look at the nodes.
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

// last returns when a node was last reached by another, zero if never.
func (s *lastContacts) last(node, by string) time.Time {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.by[node][by]
}

// keep forgets nodes that are none any more.
func (s *lastContacts) keep(nodes map[string]*slots.Node) {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.by, func(id string, _ map[string]time.Time) bool { return nodes[id] == nil })
}

// greet has a node answer, whatever it says. It doesn't wait: the answer is a sighting.
func (h *Health) greet(node *slots.Node) {
	h.n.Mux.Go(node.ID, node.PeerAddr(), core.SvcStatus, make([]byte, 4), h.n.Options.NodeTimeout, func(_ []byte, err error) {
		if err == nil {
			h.lastContacts.add(node.ID, h.n.ID())
		}
	})
}

// reachedByOthers reports whether at least half of the nodes that live reach one that this node doesn't, by their last answers. With ask
// it asks them again.
func (h *Health) reachedByOthers(m *slots.Map, id string, ask bool) bool {
	live, reach := 1, 0 // this one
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

// serveReaches implements svcReaches.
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

// setCutOff notes whether this node reaches the leader of the control group.
func (h *Health) setCutOff(cut bool) { h.cutOff.Store(cut) }

// IsCutOff reports whether what this node knows of the cluster may be of the past.
func (h *Health) IsCutOff() bool { return h.cutOff.Load() }

// Tolerate has a time in place of Options.ReplaceWithin: what those say that watch the nodes as Sentinels. 0: as configured.
func (h *Health) Tolerate(within time.Duration) { h.n.SetFailoverTimeout(within) }

// serveLeading runs where the peer port is read.
func (h *Health) serveLeading(_ string, req, dst []byte) []byte {
	if len(req) == 4 {
		if r := h.n.Replica(binary.BigEndian.Uint32(req)); r != nil && r.Leading() {
			return append(dst, 1)
		}
	}
	return append(dst, 0)
}
