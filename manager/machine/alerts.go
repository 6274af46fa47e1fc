package machine

import (
	"context"
	"time"

	"github.com/quorate/quorate/manager/alerts"
	"github.com/quorate/quorate/manager/figures"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/regions/roster"
)

// Measured returns how all machines and databases were when they were last measured; nil: nobody has measured them yet.
func (m *Manager) Measured() *figures.Last {
	if k := m.Figures(); k != nil {
		return k.Last()
	}
	return nil
}

// Regions returns how these are, by the IDs of databases that have some. Nobody asks before this machine is in a cluster.
func (m *Manager) Regions(ctx context.Context) map[int]*roster.Status {
	return m.regions.All(ctx, m.State())
}

// outageFile holds the alerts that this manager raised while it could not reach the system database.
const outageFile = "outage.json"

// WithLocalAlerts returns s with the alerts of an outage, which are not in the state yet.
func (m *Manager) WithLocalAlerts(s *state.State) *state.State {
	if o := m.outage.Load(); o != nil {
		return o.View(s)
	}
	return s
}

// saysSoIn is how long a manager that is to end may take to say so.
const saysSoIn = 2 * time.Second

// SayStop has the cluster know that this manager was told to end, and that nobody has to be woken if the whole machine is away in a moment. If most machines
// don't answer nobody would know it anyway.
func (m *Manager) SayStop() {
	c := m.cluster.Load()
	if c == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), saysSoIn)
	defer cancel()
	if err := alerts.NoteStop(ctx, c, c.Machine()); err != nil {
		m.opt.Log.Info("cannot notify the other machines that this manager is shutting down", "reason", err)
	}
}
