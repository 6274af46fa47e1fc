package backups

import (
	"context"
	"time"

	"github.com/quorate/quorate/manager/actions"
	"github.com/quorate/quorate/manager/backups/plan"
	"github.com/quorate/quorate/manager/control"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/system"
)

// This file drives scheduled backups. Its tasks are reconciliation loops that run only on the
// cluster's leading manager. They copy no data: they add a job to the replicated state, and the
// assigned machine runs it. A restore into a new database stays pending until that database is
// active.

// Task returns the leading manager's task that starts due backups, records their outcomes and
// starts pending restores. up reports whether a machine is reachable.
func Task(c Cluster, up func(machine int) bool) control.Task {
	return control.Task{
		Name: "back up a database", Of: (*state.State).DatabaseIDs,
		Due: func(s *state.State, id int) bool {
			return restorable(s, id) || plan.RecordOf(s, id).Ended(s) || due(s, id, time.Now())
		},
		Step: func(ctx context.Context, s *state.State, id int) error {
			if restorable(s, id) {
				return later(load(ctx, c, id, up))
			}
			_, err := c.Change(ctx, "", func(s *state.State) ([]system.Event, error) {
				if r := plan.RecordOf(s, id); r.Ended(s) {
					r.Note(s, plan.Of(s, id).Location.Shown(), time.Now())
					return []system.Event{}, r.Store(s, id) // the job has logged its own event
				}
				if !due(s, id, time.Now()) {
					return nil, nil
				}
				return begin(s, id, "", c.Machine(), up)
			})
			return later(err)
		},
	}
}

// later converts a temporary "busy" error to control.Later.
func later(err error) error {
	if busy(err) {
		return control.Later(err.Error())
	}
	return err
}

// Forget returns the task that removes the backup settings and records of deleted databases.
func Forget(c Cluster) control.Task {
	return control.Task{
		Name: "remove the backup settings of deleted databases",
		Due:  func(s *state.State, _ int) bool { return len(plan.Forgotten(s)) > 0 },
		Step: func(ctx context.Context, _ *state.State, _ int) error {
			_, err := c.Change(ctx, "", func(s *state.State) ([]system.Event, error) {
				names := plan.Forgotten(s)
				for _, name := range names {
					if err := s.SetOther(name, nil); err != nil {
						return nil, err
					}
				}
				if len(names) == 0 {
					return nil, nil
				}
				return []system.Event{}, nil
			})
			return err
		},
	}
}

// due reports whether a backup is due and can start now.
func due(s *state.State, id int, now time.Time) bool {
	d, o := s.Databases[id], plan.Of(s, id)
	if d == nil || d.Status != state.Active && d.Status != state.Changing || !plan.Due(o, plan.RecordOf(s, id), now) {
		return false
	}
	running := 0
	for _, a := range s.Actions {
		switch {
		case a.Job == nil || a.Status != state.ActionRunning || a.Kind == actions.RestoreTest:
		case len(a.Databases) == 1 && a.Databases[0] == id:
			return false // the database already has a job
		case a.Kind == actions.Scheduled:
			running++
		}
	}
	return running < concurrency(s)
}

// Home returns the machine that handles a database's backups to a file system path: its first
// reachable replica. One machine is preferred, because the path may not be shared storage. Home
// returns 0 for other locations, and if no replica is reachable.
func Home(s *state.State, id int, up func(machine int) bool) int {
	d, l := s.Databases[id], plan.Of(s, id).Location
	if d == nil || l == nil || l.Type != "mount_point" {
		return 0
	}
	for _, m := range d.Members {
		if m.Joined && !m.Leaving && !m.Witness && up(m.Machine) {
			return m.Machine
		}
	}
	return 0
}

// begin adds a backup job to s and stores its ID in the database's record.
func begin(s *state.State, id int, who string, own int, up func(machine int) bool) ([]system.Event, error) {
	a, happened, err := actions.Add(s, actions.Request{Kind: actions.Scheduled, Database: id, Machine: Home(s, id, up), Who: who, Anywhere: true}, own, up)
	if err != nil {
		return nil, err
	}
	r, o := plan.RecordOf(s, id), plan.Of(s, id)
	r.Action, r.Recipient, r.Place = a.ID, o.Recipient, o.Location.Shown()
	return happened, r.Store(s, id)
}
