package peer

import (
	"sync"
	"time"
)

const (
	pingIdle       = 5 * time.Second        // an outgoing connection is pinged after this much silence
	pingsEvery     = 100 * time.Millisecond // with many connections, the mean interval between pings
	heardRetention = 24 * time.Hour         // how long a silent node is remembered
)

// heard records when data last arrived from each node. Its resolution is one tick of Mux.monitor.
type heard struct {
	mu sync.Mutex
	at map[string]time.Time
}

func (h *heard) note(node string, now time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.at == nil {
		h.at = map[string]time.Time{}
	}
	if _, known := h.at[node]; !known {
		for id, at := range h.at {
			if now.Sub(at) > heardRetention {
				delete(h.at, id)
			}
		}
	}
	h.at[node] = now
}

// Heard returns when data last arrived from a node, or the zero time if that is unknown.
func (m *Mux) Heard(nodeID string) time.Time {
	m.heard.mu.Lock()
	defer m.heard.mu.Unlock()
	return m.heard.at[nodeID]
}
