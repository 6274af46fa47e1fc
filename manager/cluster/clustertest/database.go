package clustertest

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/quorate/quorate/manager/events"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/system"
)

// Database is a system database in memory. Safe for concurrent use.
type Database struct {
	mu      sync.Mutex
	now     *state.State // nil: it is empty
	events  []system.Event
	leads   bool
	down    error
	changed chan struct{} // closed with the next change
}

// Set changes the state as another machine could.
func (d *Database) Set(edit func(*state.State)) {
	d.mu.Lock()
	defer d.mu.Unlock()
	to := d.now.Clone()
	edit(to)
	d.store(to)
}

// store saves a state as the next revision. The caller holds mu.
func (d *Database) store(to *state.State) {
	if d.now != nil {
		to.Revision = max(to.Revision, d.now.Revision)
	}
	to.Revision++
	d.now = to.Clone()
	close(d.changed)
	d.changed = make(chan struct{})
}

// SetLeads sets whether the database's primary is on this machine.
func (d *Database) SetLeads(leads bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.leads = leads
}

// Fail makes all requests return an error. Passing nil ends the failure.
func (d *Database) Fail(with error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.down = with
}

// Clear simulates the loss of all data.
func (d *Database) Clear() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.now, d.events = nil, nil
}

// Load returns the state, or system.ErrEmpty.
func (d *Database) Load(ctx context.Context) (*state.State, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	switch {
	case ctx.Err() != nil:
		return nil, ctx.Err()
	case d.down != nil:
		return nil, d.down
	case d.now == nil:
		return nil, system.ErrEmpty
	}
	return d.now.Clone(), nil
}

// Await returns when there is a newer revision, or after some seconds.
func (d *Database) Await(ctx context.Context, revision int64) error {
	d.mu.Lock()
	changed, newer, down := d.changed, d.now != nil && d.now.Revision > revision, d.down
	d.mu.Unlock()
	if newer || down != nil {
		return down
	}
	select {
	case <-changed:
	case <-time.After(5 * time.Second):
	case <-ctx.Done():
		return ctx.Err()
	}
	return nil
}

// Commit replaces from with to and assigns the new revision. It returns system.ErrChanged if from
// is outdated.
func (d *Database) Commit(ctx context.Context, _ string, from, to *state.State, happened []system.Event) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case d.down != nil:
		return d.down
	case d.now != nil && d.now.Revision != from.Revision:
		return system.ErrChanged
	}
	for _, e := range happened {
		if _, known := events.Of(e.Type); !known {
			return fmt.Errorf("the event %q has no line in manager/events/types.go", e.Type)
		}
	}
	d.store(to)
	d.events = append(d.events, happened...)
	return nil
}

// Restore fills an empty database with s.
func (d *Database) Restore(ctx context.Context, s *state.State) error {
	return d.Commit(ctx, "", s, s.Clone(), []system.Event{{Type: events.ClusterRecovered}})
}

// Renew stores the first state of a new generation.
func (d *Database) Renew(ctx context.Context, was, to *state.State) error {
	if was == nil {
		was = to
	}
	to.Recovery = nil
	return d.Commit(ctx, "", was, to, []system.Event{{Type: events.ClusterRecovered}})
}

// Leads returns what SetLeads has set: true at first.
func (d *Database) Leads(context.Context) (bool, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.leads, d.down
}

// Events returns the logged events, the newest first.
func (d *Database) Events(_ context.Context, most int, since, until time.Time) (all []system.Event, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, e := range slices.Backward(d.events) {
		if len(all) < most && !e.Time.Before(since) && !e.Time.After(until) {
			all = append(all, e)
		}
	}
	return all, d.down
}
