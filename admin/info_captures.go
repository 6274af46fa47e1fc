package admin

import (
	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/metrics"
)

// This file collects the metrics of change capture for INFO and /metrics. A capture (CHANGES
// CREATE) is a stream that the server fills with every change to selected keys. Each shard queues
// its changes in an outbox until they reach that stream, so a large outbox means that delivery is
// behind.

// captureFigures sums up the captures of this node's replicas.
func (a *Admin) captureFigures() (f metrics.CaptureFigures) {
	for _, g := range a.groups() {
		g.View(func(m *fsm.Machine) {
			c := m.Captures()
			f.Defined = max(f.Defined, int64(len(c.Definitions())))
			f.Backlog = max(f.Backlog, largestBacklog(m))
			f.Entries += m.Stats.CaptureEntries.Load()
			f.Resets += m.Stats.CaptureResets.Load()
			f.Rejections += m.Stats.CaptureRejections.Load()
		})
	}
	return f
}

// largestBacklog returns the size of a replica's largest outbox.
func largestBacklog(m *fsm.Machine) (bytes int64) {
	for _, def := range m.Captures().Definitions() {
		bytes = max(bytes, int64(m.Captures().Outbox(def.ID).Bytes()))
	}
	return bytes
}
