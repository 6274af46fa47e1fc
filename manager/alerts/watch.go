package alerts

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/quorate/quorate/manager/control"
	"github.com/quorate/quorate/manager/health"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/system"
)

// This file decides when alerts start and end. Package health reports which conditions hold right
// now, such as a machine being down. The Watcher delays the start and the end of their alerts, so
// that brief or flapping problems do not flood operators. It only stores the alerts; deliver.go
// sends them.

const (
	lookEvery = 10 * time.Second
	// resolveDelay is how long a condition must be absent before its alert is resolved. The delay
	// doubles, up to maxResolveDelay, each time the alert returns within an hour. A flapping
	// condition thus becomes one long alert.
	resolveDelay    = time.Minute
	maxResolveDelay = time.Hour
	// oneShotLifetime is how long the alert for a one-time event stays active and can be sent.
	oneShotLifetime = 24 * time.Hour
	// keptFor is how long a resolved alert is kept.
	keptFor = 30 * 24 * time.Hour
)

// Watcher raises and resolves alerts in the cluster's state. Safe for concurrent use.
type Watcher struct {
	Cluster Cluster
	Source  Source

	mu     sync.Mutex
	looked time.Time
	holds  map[string]time.Time // when each current condition began, by alert field
	gone   map[string]time.Time // when the condition of a still active alert ended
}

// Task returns the leading manager's task that evaluates alerts periodically.
func (w *Watcher) Task() control.Task {
	return control.Task{Name: "evaluate alerts", Due: w.due, Step: func(ctx context.Context, s *state.State, _ int) error {
		now := w.Source.Survey(ctx)
		if err := w.notePrimaries(ctx, now); err != nil {
			return err
		}
		return w.Note(ctx, Known(ctx, w.Source, s, now))
	}}
}

func (w *Watcher) due(*state.State, int) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return time.Since(w.looked) >= lookEvery
}

// Note raises and resolves alerts according to the cluster's health.
func (w *Watcher) Note(ctx context.Context, c *health.Cluster) error {
	return w.note(ctx, c, raised(c))
}

// note starts the alerts in held that have lasted long enough, and ends the others.
func (w *Watcher) note(ctx context.Context, c *health.Cluster, held map[string]*Alert) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if c.Now.Sub(w.looked) > 6*lookEvery { // another manager may have led meanwhile
		w.holds, w.gone = map[string]time.Time{}, map[string]time.Time{}
	}
	remember(w.holds, held, c.Now)
	edit := func(s *state.State) ([]system.Event, error) { return w.edit(s, c, held) }
	_, err := w.Cluster.Change(ctx, "", edit)
	if err == nil {
		w.looked = c.Now
	}
	return err
}

// edit updates the alerts in s from the current conditions in held, and returns the events to log.
func (w *Watcher) edit(s *state.State, c *health.Cluster, held map[string]*Alert) ([]system.Event, error) {
	changed, err := forgetStops(s, c)
	if err != nil {
		return nil, err
	}
	news, err := noteMachines(s, c.Now)
	if err != nil {
		return nil, err
	}
	happened, stored := []system.Event{}, Stored(s)
	for _, name := range sortedKeys(held) {
		a, was := held[name], stored[name]
		if was != nil && was.On || c.Now.Sub(w.holds[name]) < a.Type().After {
			continue
		}
		a.begin(was, c.Now)
		stored[name], changed, happened = a, true, append(happened, a.event(a.Since)...)
		if err := s.SetOther(name, a); err != nil {
			return nil, err
		}
	}
	for _, name := range sortedKeys(stored) {
		now, over := w.resolve(s, stored[name], held[name] != nil, c.Now)
		if !over {
			continue
		}
		changed = true
		if now == nil {
			err = s.SetOther(name, nil)
		} else {
			happened, err = append(happened, now.event(stored[name].Since)...), s.SetOther(name, now)
		}
		if err != nil {
			return nil, err
		}
	}
	if !forget(s) && !changed && !news {
		return nil, nil
	}
	return happened, nil
}

// remember records the start of new conditions and forgets those that have ended.
func remember(since map[string]time.Time, held map[string]*Alert, now time.Time) {
	for name := range since {
		if held[name] == nil {
			delete(since, name)
		}
	}
	for name := range held {
		if since[name].IsZero() {
			since[name] = now
		}
	}
}

// raised returns the alerts whose conditions are currently true, keyed by field name.
func raised(c *health.Cluster) map[string]*Alert {
	all := map[string]*Alert{}
	for _, f := range c.Report() {
		for _, r := range f.Alerts {
			threshold, _ := c.Settings(r.Alert, f.Database)
			a := &Alert{Name: r.Alert.Name, Object: cmp.Or(f.Database, f.Machine), On: true, Level: f.Level, Text: f.Text, Action: f.Action, Value: r.Value, Limit: threshold}
			if r.Alert.Scope == health.OfCluster {
				a.Object = 0
			}
			if all[a.field()] == nil { // the worst comes first
				all[a.field()] = a
			}
		}
	}
	return all
}

// begin activates an alert. was is its previous, resolved occurrence, or nil.
func (a *Alert) begin(was *Alert, now time.Time) {
	a.On, a.Since = true, now.UTC().Truncate(time.Second)
	if was != nil {
		a.Told = was.Told
		if now.Sub(was.Since) < maxResolveDelay {
			a.Returned = was.Returned + 1
		}
	}
}

// resolve reports whether a stored alert must change. It then returns the resolved alert if the
// condition has been absent long enough, or nil if the alert should be deleted because it is
// disabled, has expired or has lost its object.
func (w *Watcher) resolve(s *state.State, a *Alert, holds bool, now time.Time) (*Alert, bool) {
	t, name := a.Type(), a.field()
	_, wanted := Of(s)(t, databaseOf(a))
	switch {
	case t.Once && a.On && now.Sub(a.Since) < oneShotLifetime:
		return nil, false
	case !exists(s, a), !wanted && a.On, t.Once, !a.On && now.Sub(a.Since) > keptFor:
		return nil, true
	case holds || !a.On:
		delete(w.gone, name)
		return nil, false
	}
	if w.gone[name].IsZero() {
		w.gone[name] = now
	}
	if now.Sub(w.gone[name]) < min(resolveDelay<<min(a.Returned, 10), maxResolveDelay) {
		return nil, false
	}
	// The edit may be retried or fail, so w.gone keeps its entry until the next evaluation.
	ended := *a
	ended.On, ended.Since = false, now.UTC().Truncate(time.Second)
	return &ended, true
}

// exists reports whether the database or machine of an alert is in s.
func exists(s *state.State, a *Alert) bool {
	switch a.Type().Scope {
	case health.OfDatabase:
		return s.Databases[a.Object] != nil
	case health.OfMachine:
		return s.Machines[a.Object] != nil
	}
	return true
}

func databaseOf(a *Alert) int {
	if a.Type().Scope == health.OfDatabase {
		return a.Object
	}
	return 0
}

func machineOf(a *Alert) int {
	if a.Type().Scope == health.OfMachine || a.Type().Once {
		return a.Object
	}
	return 0
}

// event returns the log event for an alert's start or resolution. began is when it was raised.
func (a *Alert) event(began time.Time) []system.Event {
	if a.Type().Noted {
		return nil
	}
	e := system.Event{Type: a.Name, Severity: strings.ToUpper(string(a.Level)), Database: databaseOf(a), Machine: machineOf(a), Text: a.Text,
		Details: map[string]string{"state": strconv.FormatBool(a.On)}}
	if a.Type().Units != "" {
		e.Details["threshold"], e.Details[a.Type().Measured] = number(a.Limit), number(round(a.Value))
	}
	if !a.On {
		e.Severity, e.Text = "INFO", fmt.Sprintf("resolved after %s: %s", a.Since.Sub(began).Round(time.Second), a.Text)
	}
	return []system.Event{e}
}
