package clustertest

import (
	"sync"

	"github.com/quorate/quorate/manager/state"
)

// Host is a cluster.Host that only records its calls. Safe for concurrent use.
type Host struct {
	mu      sync.Mutex
	applied []*state.State
	swept   int
	removed bool
}

// Apply records a state.
func (h *Host) Apply(s *state.State) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.applied = append(h.applied, s)
}

// Sweep counts the call.
func (h *Host) Sweep(*state.State) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.swept++
	return nil
}

// Removed records the machine's removal.
func (h *Host) Removed() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.removed = true
}

// Did returns the applied states, the number of sweeps, and whether Removed was called.
func (h *Host) Did() (applied []*state.State, swept int, removed bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.applied, h.swept, h.removed
}
