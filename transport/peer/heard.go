package peer

import (
	"sync"
	"time"
)

const (
	pingIdle   = 5 * time.Second        // a connection on which nothing has come for so long is asked for a sign of life
	pingsEvery = 100 * time.Millisecond // any connection is, on average, where there are many
	heardLasts = 24 * time.Hour         // for which a node is remembered that is gone
)

// heard is when something last came from each node, to a tick of the monitor.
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
			if now.Sub(at) > heardLasts {
				delete(h.at, id)
			}
		}
	}
	h.at[node] = now
}

// Heard returns when something last came from a node, zero if that isn't known.
func (m *Mux) Heard(nodeID string) time.Time {
	m.heard.mu.Lock()
	defer m.heard.mu.Unlock()
	return m.heard.at[nodeID]
}
