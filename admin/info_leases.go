package admin

import (
	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/metrics"
)

// This file collects the metrics of the LEASE and FENCE commands for INFO and /metrics. A lease is
// a key that a client holds, for example as a lock, for as long as it renews it; it is unrelated to
// Raft's read leases. Attached keys end with their lease. FENCE runs a command only if the client's
// lease token is still valid.

// leaseFigures adds up the leases of this node's replicas.
func (a *Admin) leaseFigures() (f metrics.LeaseFigures) {
	for _, g := range a.groups() {
		g.View(func(m *fsm.Machine) {
			held, attached := m.Leases().Counts()
			f.Held += int64(held)
			f.AttachedKeys += int64(attached)
			f.Granted += m.Stats.LeasesGranted.Load()
			f.Expired += m.Stats.LeasesExpired.Load()
			f.FenceRejections += m.Stats.FenceRejections.Load()
		})
	}
	return f
}
