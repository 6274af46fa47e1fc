package admin

import (
	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/metrics"
)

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
