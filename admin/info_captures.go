package admin

import (
	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/metrics"
)

// captureFigures sums up the captures of this node's replicas.
func (a *Admin) captureFigures() (f metrics.CaptureFigures) {
	for _, g := range a.groups() {
		g.View(func(m *fsm.Machine) {
			c := m.Captures()
			f.Defined = max(f.Defined, int64(len(c.Definitions())))
			for _, def := range c.Definitions() {
				f.Backlog = max(f.Backlog, int64(c.Outbox(def.ID).Bytes()))
			}
			f.Entries += m.Stats.CaptureEntries.Load()
			f.Resets += m.Stats.CaptureResets.Load()
			f.Rejections += m.Stats.CaptureRejections.Load()
		})
	}
	return f
}
