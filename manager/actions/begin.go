package actions

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/system"
)

// This file accepts and cancels jobs: one-off processes such as backups, exports and imports. It
// starts no process. It validates a request, chooses a machine, and records the job as an Action (a
// long-running operation) in the cluster's replicated state, where that machine's manager finds it.

// Cluster gives jobs access to the cluster's state.
type Cluster interface {
	// State returns the last known state, which must not be modified.
	State() *state.State
	// Machine returns the ID of this machine.
	Machine() int
	// Change commits an edit and returns the new state. If edit returns nil events, nothing is
	// stored.
	Change(ctx context.Context, who string, edit func(*state.State) ([]system.Event, error)) (*state.State, error)
}

// Request describes a job to start.
type Request struct {
	Kind     state.ActionKind
	Database int // 0: none
	Machine  int // 0: any eligible machine
	Settings map[string]string
	Who      string
	Owner    int // the machine whose manager the caller runs (access.Owner); 0: none
	// Anywhere selects the machine with the fewest jobs instead of preferring the one that received
	// the request. It suits jobs that leave no local files.
	Anywhere bool
}

const maxSetting = 32 << 10 // bytes; enough for the keys of several backup locations

// Begin stores a job in the state and returns it. The Runner of the assigned machine starts it. up
// reports whether a machine is reachable.
func Begin(ctx context.Context, c Cluster, r Request, up func(machine int) bool) (*state.Action, error) {
	var id string
	s, err := c.Change(ctx, r.Who, func(s *state.State) ([]system.Event, error) {
		a, happened, err := Add(s, r, c.Machine(), up)
		if err == nil {
			id = a.ID
		}
		return happened, err
	})
	if err != nil {
		return nil, err
	}
	return s.Actions[id], nil
}

// Add is Begin for callers that are already inside a state change. own is the machine that received
// the request.
func Add(s *state.State, r Request, own int, up func(machine int) bool) (*state.Action, []system.Event, error) {
	k := Find(r.Kind)
	if k == nil {
		var names []string
		for _, one := range kinds {
			names = append(names, string(one.Name))
		}
		return nil, nil, state.Invalid("invalid_action", "unknown job %.40q: expected one of %s", r.Kind, strings.Join(names, ", "))
	}
	for _, name := range slices.Sorted(maps.Keys(r.Settings)) {
		if _, known := k.Settings[name]; !known || len(r.Settings[name]) > maxSetting || strings.ContainsRune(r.Settings[name], 0) {
			return nil, nil, state.Invalid("invalid_param", "%s: unknown setting %.40q, or invalid value; the settings are %s", k.Name, name, strings.Join(slices.Sorted(maps.Keys(k.Settings)), ", "))
		}
	}
	a := state.Action{Kind: k.Name, Machine: r.Machine, Who: r.Who, Job: &state.Job{Settings: maps.Clone(r.Settings)}}
	if r.Database != 0 {
		d := s.Databases[r.Database]
		if d == nil || r.Database == state.System {
			return nil, nil, &state.Problem{Code: "db_not_found", Text: fmt.Sprintf("database %d does not exist", r.Database), Missing: true}
		}
		a.Databases = []int{d.ID}
		load := func(int) int { return 0 }
		if r.Anywhere {
			own, load = 0, func(machine int) int { return running(s, machine) }
		}
		if a.Machine = choose(d, r.Machine, own, up, load); a.Machine == 0 {
			return nil, nil, &state.Problem{Code: "node_away", Text: fmt.Sprintf("no eligible machine is reachable and has all the data of %s", d.Wanted.Name), Busy: true}
		}
	}
	if a.Machine == 0 {
		a.Machine = own
	}
	if s.Machines[a.Machine] == nil {
		return nil, nil, &state.Problem{Code: "node_not_found", Text: fmt.Sprintf("node %d does not exist", a.Machine), Missing: true}
	}
	if other := conflictingJob(s, &a); other != nil {
		return nil, nil, &state.Problem{Code: "busy", Text: fmt.Sprintf("another %s is already running: %s", other.Kind, other.ID), Busy: true}
	}
	if k.Check != nil {
		if err := k.Check(s, &r, &a); err != nil {
			return nil, nil, err
		}
	}
	begun := s.Begin(a, time.Now())
	return begun, []system.Event{event(begun, "started", "INFO")}, nil
}

// conflictingJob returns a running job that prevents a from starting, or nil. A database runs one
// job at a time, because some jobs change its data. Jobs without a database conflict with jobs of
// the same kind on the same machine.
func conflictingJob(s *state.State, a *state.Action) *state.Action {
	for _, id := range s.ActionIDs() {
		switch other := s.Actions[id]; {
		case other.Job == nil || other.Status != state.ActionRunning:
		case a.Kind == RestoreTest || other.Kind == RestoreTest: // it does not touch the database, but uses all spare memory
			if a.Kind == other.Kind && (a.Machine == other.Machine || slices.Equal(other.Databases, a.Databases)) {
				return other
			}
		case len(a.Databases) > 0 && slices.Equal(other.Databases, a.Databases):
			return other
		case len(a.Databases)+len(other.Databases) == 0 && other.Kind == a.Kind && other.Machine == a.Machine:
			return other
		}
	}
	return nil
}

// choose selects a reachable machine with a synced member of d, or returns 0. If wanted is not 0,
// only that machine qualifies. Otherwise it prefers own, and then the lowest load.
func choose(d *state.Database, wanted, own int, up func(machine int) bool, load func(machine int) int) (best int) {
	for _, m := range d.Members {
		if !m.Joined || m.Leaving || wanted != 0 && m.Machine != wanted || m.Machine != own && !up(m.Machine) {
			continue
		}
		if m.Witness && wanted == 0 {
			continue // a witness would have to fetch the data first
		}
		if best == 0 || m.Machine == own || best != own && load(m.Machine) < load(best) {
			best = m.Machine
		}
	}
	return best
}

// running counts the unfinished jobs of a machine.
func running(s *state.State, machine int) (count int) {
	for _, a := range s.Actions {
		if a.Job != nil && a.Machine == machine && a.Status == state.ActionRunning {
			count++
		}
	}
	return count
}

// Cancel requests the cancellation of a job. The job ends when its process has exited.
func Cancel(ctx context.Context, c Cluster, who, id string) (*state.Action, error) {
	s, err := c.Change(ctx, who, func(s *state.State) ([]system.Event, error) {
		a := s.Actions[id]
		switch {
		case a == nil:
			return nil, &state.Problem{Code: "action_not_found", Text: "the action does not exist or has expired", Missing: true}
		case a.Status != state.ActionRunning:
			return nil, state.Invalid("action_ended", "the action has already ended: %s", a.Status)
		case a.Job == nil:
			return nil, state.Invalid("action_not_cancelable", "only jobs can be canceled, and this action is a configuration change: revert the change, or delete the database")
		case a.Job.Cancelled:
			return nil, nil
		}
		a.Job.Cancelled = true
		return []system.Event{event(a, "cancelled", "INFO")}, nil
	})
	if err != nil {
		return nil, err
	}
	return s.Actions[id], nil
}

// event returns a job's event for the cluster log.
func event(a *state.Action, what, severity string) system.Event {
	name := string(a.Kind)
	if k := Find(a.Kind); k != nil {
		name = cmp.Or(k.Events, name)
	}
	e := system.Event{Type: name + "_" + what, Severity: severity, Machine: a.Machine, Text: a.Text}
	if len(a.Databases) > 0 {
		e.Database = a.Databases[0]
	}
	return e
}
