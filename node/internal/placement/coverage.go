package placement

import (
	"github.com/quorate/quorate/slots"
)

// This file tells whether the cluster counts as down for cluster-require-full-coverage, which makes
// commands fail with CLUSTERDOWN while any hash slot is unavailable.

// coverage caches whether a slot map covers all slots. Commands need the result often, and maps
// rarely change.
type coverage struct {
	of      *slots.Map
	covered bool
}

// Covered reports whether every slot is available. It is always true if no operator has assigned or
// moved slots, because the shards of such a cluster serve independently.
func (h *Health) Covered() bool {
	m := h.n.Map()
	if !m.Claimed {
		return true
	}
	if c := h.coverage.Load(); c != nil && c.of == m {
		return c.covered
	}
	c := &coverage{m, m.Covered()}
	h.coverage.Store(c)
	return c.covered
}
