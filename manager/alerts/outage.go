package alerts

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/quorate/quorate/manager/events"
	"github.com/quorate/quorate/manager/health"
	"github.com/quorate/quorate/manager/state"
)

// This file keeps alerts working when the cluster loses its majority. Normally, the leading manager
// raises them (Watcher), sends them by email and webhook (one Teller each), and records both in the
// cluster's replicated state.
//
// Without a majority there is no leading manager, and the state cannot be changed. Each manager
// that cannot reach the system database therefore runs its own Watcher and Tellers on a local
// journal (journal.go), and merges the journal into the state when the database is back.
//
// A separate sender for outages would need its own retries, batching and recovery notices. Electing
// one sender among the survivors would avoid duplicates, but the elected machine may be the one
// that cannot reach the mail server.

const (
	// probeEvery is how often a manager checks for an outage.
	probeEvery = 2 * time.Second
	// staleAfter is the age at which the state is read again to test the system database. A healthy
	// manager reads it at least every five seconds.
	staleAfter = 8 * time.Second
)

// quorumLost is the type of the alert for the outage itself. It is not in health.Alerts, because no
// finding raises it and it has no settings.
var quorumLost = &health.Alert{Name: events.QuorumLost, Scope: health.OfCluster, After: 30 * time.Second}

// outageAlerts are the alerts that a manager raises without a majority. The others depend on
// metrics from machines that it cannot reach.
var outageAlerts = []string{events.QuorumLost, events.MachineDown, events.SeveralDown, events.DatabaseUnserved}

// Member is a manager's view of its cluster, as *cluster.Cluster provides it.
type Member interface {
	Cluster
	// State returns the last known state, which must not be modified.
	State() *state.State
	// Machine returns the ID of this machine.
	Machine() int
	// AsOf returns when the state was last read from the system database.
	AsOf() time.Time
	// Refresh reads the state from the system database.
	Refresh(ctx context.Context) error
}

// Outage raises and sends alerts while this manager cannot reach the system database. View is safe
// for concurrent use.
type Outage struct {
	journal *journal
	// inspect returns the health of the cluster as this machine sees it.
	inspect func(ctx context.Context, s *state.State) *health.Cluster

	// Owned by Run.
	watcher *Watcher // nil while there is no outage
	tellers []*Teller
	logged  []string // delivery problems
}

// NewOutage returns an Outage that keeps its journal in file, and resumes an outage recorded there.
// warn logs a problem that does not stop alerts from being sent.
func NewOutage(m Member, from Source, file string, warn func(text string, why error)) *Outage {
	j := openJournal(m, file, warn)
	return &Outage{
		journal: j,
		inspect: func(ctx context.Context, s *state.State) *health.Cluster {
			return Known(ctx, from, s, from.Survey(ctx))
		},
		tellers: []*Teller{{Cluster: j, channel: byMail}, {Cluster: j, channel: byWebhook}},
	}
}

// Run watches for outages until ctx is canceled.
func (o *Outage) Run(ctx context.Context) {
	ticker := time.NewTicker(probeEvery)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		if err := o.step(ctx); err != nil && ctx.Err() == nil {
			o.journal.warn("cannot process the alerts of an outage; retrying", err)
		}
	}
}

// View returns s with the alerts and undelivered messages that only this manager knows about.
func (o *Outage) View(s *state.State) *state.State { return o.journal.view(s) }

// step merges the journal if the system database is reachable. Otherwise it raises and sends alerts.
func (o *Outage) step(ctx context.Context) error {
	m, probed := o.journal.member, time.Now()
	if age := probed.Sub(m.AsOf()); age >= 0 && age < staleAfter && o.watcher == nil || m.Refresh(ctx) == nil {
		o.watcher = nil
		if o.journal.awaitsMachines() {
			o.journal.trackMachines(o.inspect(ctx, o.journal.state()), false)
		}
		return o.journal.merge(ctx)
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if err := o.raise(ctx, o.journal.begin(probed)); err != nil {
		return err
	}
	var sending sync.WaitGroup
	for _, t := range o.tellers {
		sending.Go(func() { // ends within sendTimeout
			if err := t.step(ctx, nil, 0); err != nil {
				o.journal.warn("cannot record an alert message", err)
			}
		})
	}
	sending.Wait()
	problems := undelivered(o.journal.state())
	for _, text := range problems {
		if !slices.Contains(o.logged, text) {
			o.journal.warn(text, errNoMajority)
		}
	}
	o.logged = problems
	return nil
}

// raise updates the alerts in the journal of an outage that started at began.
func (o *Outage) raise(ctx context.Context, began time.Time) error {
	c := o.inspect(ctx, o.journal.state())
	o.journal.trackMachines(c, true)
	if o.watcher == nil { // began may precede a restart of this manager
		o.watcher = &Watcher{Cluster: o.journal, looked: c.Now, gone: map[string]time.Time{},
			holds: map[string]time.Time{fieldOf(events.QuorumLost, 0): began}}
	}
	held := raised(c)
	maps.DeleteFunc(held, func(field string, _ *Alert) bool { return !journaled(field) })
	if a := quorumAlert(o.journal.member, c, began); a != nil {
		held[a.field()] = a
	}
	return o.watcher.note(ctx, c, held)
}

// quorumAlert describes the outage. It returns nil during the planned restart of a single machine,
// which interrupts the system database of a two-machine cluster.
func quorumAlert(m Member, c *health.Cluster, began time.Time) *Alert {
	s, planned := m.State(), true
	var away []string
	for _, one := range c.Machines {
		if at := s.Machines[one.ID]; at != nil && one.Away > 0 {
			away, planned = append(away, fmt.Sprintf("machine %d (%s)", at.ID, at.Address)), planned && one.Planned
		}
	}
	if len(away) == 1 && planned {
		return nil
	}
	since := began.UTC().Format(time.DateTime)
	a := &Alert{Name: events.QuorumLost, On: true, Level: health.Error}
	if len(away) == 0 {
		a.Text = fmt.Sprintf("Machine %d has been unable to read the system database since %s UTC.", m.Machine(), since)
		a.Action = "Check the manager's log and the free disk space on each machine."
		return a
	}
	a.Text = fmt.Sprintf("The cluster has had no majority since %s UTC: machine %d cannot reach %s.", since, m.Machine(), strings.Join(away, ", "))
	a.Action = "Start the other machines or repair the network. If they are permanently lost, run: quorate manager recover"
	return a
}
