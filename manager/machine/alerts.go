package machine

import (
	"context"
	"time"

	"github.com/quorate/quorate/manager/alerts"
	"github.com/quorate/quorate/manager/figures"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/regions/roster"
)

// This file connects the Manager to package alerts. It supplies the metrics and region status from
// which alerts are computed. Alerts are normally stored with the cluster's state in the replicated
// system database. An "outage" is a time in which this manager cannot reach that database.

// Measured returns the latest metrics of all machines and databases, or nil if there are none yet.
func (m *Manager) Measured() *figures.Last {
	if k := m.Figures(); k != nil {
		return k.Last()
	}
	return nil
}

// Regions returns the status of each multi-region database by ID. The machine must be in a cluster.
func (m *Manager) Regions(ctx context.Context) map[int]*roster.Status {
	return m.regions.All(ctx, m.State())
}

// outageFile holds the alerts that this manager raised while it could not reach the system
// database.
const outageFile = "outage.json"

// WithLocalAlerts returns s with the alerts of an outage, which are not in the state yet.
func (m *Manager) WithLocalAlerts(s *state.State) *state.State {
	if o := m.outage.Load(); o != nil {
		return o.View(s)
	}
	return s
}

// stopNoticeTimeout is the timeout of SayStop.
const stopNoticeTimeout = 2 * time.Second

// SayStop records that this manager is shutting down on request, so that a planned restart of the
// machine triggers no alert. Without a majority, nothing can be recorded.
func (m *Manager) SayStop() {
	c := m.cluster.Load()
	if c == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), stopNoticeTimeout)
	defer cancel()
	if err := alerts.NoteStop(ctx, c, c.Machine()); err != nil {
		m.opt.Log.Info("cannot notify the other machines that this manager is shutting down", "reason", err)
	}
}
