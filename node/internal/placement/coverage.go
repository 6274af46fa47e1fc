package placement

import (
	"github.com/quorate/quorate/slots"
)

// coverage is what a map says about the slots of which nobody can be served. Commands ask for it, and maps seldom change.
type coverage struct {
	of      *slots.Map
	covered bool
}

// Covered reports whether every slot can be served. A cluster in which nobody has assigned or moved slots always says so: its
// groups go on without each other.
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
