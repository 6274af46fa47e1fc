package requests

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/quorate/quorate/manager/control"
	"github.com/quorate/quorate/manager/events"
	"github.com/quorate/quorate/manager/place"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/system"
	"github.com/quorate/quorate/manager/users"
)

// This file validates requests to create, change and delete databases, and records them in the
// cluster's desired state. It starts no server: the leading manager applies the state afterward. A
// member is one server process of a database, and a witness is a member that votes but keeps no
// data in memory. An adoption turns a manually started server into a managed database.

// Also is a hook that lets a feature, such as backups, edit the state atomically with a change of a
// database. It returns the events to log.
type Also func(*state.State, *state.Database) ([]system.Event, error)

// applyAlso runs the hooks and appends their events to happened.
func applyAlso(s *state.State, d *state.Database, happened []system.Event, all []Also) ([]system.Event, error) {
	for _, also := range all {
		more, err := also(s, d)
		if err != nil {
			return nil, err
		}
		happened = append(happened, more...)
	}
	return happened, nil
}

// CreateDatabase adds a database to the desired state and returns it. An ID or port of 0 is
// assigned automatically. try requests a dry run.
func (q *Requests) CreateDatabase(ctx context.Context, who string, id int, w state.Wanted, try bool, also ...Also) (*state.Database, error) {
	if err := checkOpenSecondary(ctx, &w); err != nil {
		return nil, err
	}
	var made *state.Database
	occupied := map[int]bool{} // ports that other programs use
	create := func(s *state.State) ([]system.Event, error) {
		port, problem := place.Port(s, w.Port, occupied)
		if problem != nil {
			return nil, problem
		}
		want := w
		want.Port, want.AnyPort = port, w.Port == 0
		if w.Shards == 0 {
			want.Shards = 1
		}
		if problem := checkWanted(s, 0, &state.Wanted{}, &want); problem != nil {
			return nil, problem
		}
		now := time.Now().UTC().Truncate(time.Second)
		if problem := s.NumberDatabase(id); problem != nil {
			return nil, problem
		}
		made = &state.Database{ID: s.Cluster.LastDatabase, Created: now, Changed: now, Status: state.Pending, Action: state.NewActionID(), Release: control.Release(s, q.Machines), Wanted: want, Secret: rand.Text(), Rights: q.Rights}
		made.Wanted.Witness = w.Witness && s.TakesWitness(made.Release) == nil
		if problem := s.TakesRegion(made.Release, nil, w.Region); problem != nil {
			return nil, problem
		}
		machines, problem := place.Members(s, made, q.Machines.Up)
		if problem != nil {
			return nil, problem
		}
		for _, id := range machines {
			s.AddMember(made, id)
		}
		if w.Shards == 0 && want.Cluster && len(machines) == place.Copies {
			// Cluster clients route by key, so default to one shard per machine.
			made.Wanted.Shards = len(machines)
		}
		s.Databases[made.ID] = made
		var happened []system.Event
		if !try {
			var err error
			if happened, err = applyAlso(s, made, []system.Event{{Type: events.DatabaseCreated, Database: made.ID, Text: want.Name}}, also); err != nil {
				return nil, err
			}
		}
		machines = nil // a hook may have moved the members
		for _, member := range made.Members {
			machines = append(machines, member.Machine)
		}
		if taken := q.Machines.Taken(ctx, machines, port); taken != "" {
			if w.Port != 0 || len(occupied) > 100 {
				return nil, state.Invalid("port_unavailable", "%s", taken)
			}
			occupied[port] = true
			return nil, errOccupied
		}
		return happened, nil
	}
	s, err := q.Cluster.Load().Change(ctx, who, create)
	for errors.Is(err, errOccupied) {
		s, err = q.Cluster.Load().Change(ctx, who, create)
	}
	if err != nil {
		return nil, err
	}
	if try {
		return made, nil
	}
	return s.Databases[made.ID], nil
}

// errOccupied makes CreateDatabase retry with another automatically assigned port.
var errOccupied = errors.New("the port is in use by another program")

// checkWanted validates a database's configuration. It does not check the machines' capacity.
func checkWanted(s *state.State, id int, was, w *state.Wanted) *state.Problem {
	if problem := w.CheckChange(was); problem != nil {
		return problem
	}
	if problem := s.CheckGrants(w.Grants); problem != nil {
		return problem
	}
	if len(w.Grants) > 0 && s.Format < state.RoleObjects {
		return users.TooEarly()
	}
	if problem := s.Supports(state.AllDatabaseRoles, "this setting"); problem != nil && len(w.Hashing)+len(w.Directives) > 0 {
		return problem
	}
	for _, d := range s.Databases {
		if d.ID != id && d.Wanted.Name == w.Name {
			return state.Invalid("name_already_exists", "database %d is already named %s", d.ID, w.Name)
		}
	}
	return nil
}

// ChangeDatabase applies edit to a copy of a database's desired configuration, validates the result
// and stores it. try requests a dry run.
func (q *Requests) ChangeDatabase(ctx context.Context, who string, id int, try bool, edit func(*state.Wanted) error, also ...Also) (*state.Database, error) {
	var then *state.Database
	s, err := q.Cluster.Load().Change(ctx, who, func(s *state.State) ([]system.Event, error) {
		d, err := FindActive(s, id)
		if err != nil {
			return nil, err
		}
		w := d.Wanted
		w.Passwords, w.Tags = slices.Clone(w.Passwords), slices.Clone(w.Tags)
		if err := edit(&w); err != nil {
			return nil, err
		}
		if w.Port != d.Wanted.Port { // remote.Next matches this text.
			return nil, state.Invalid("port_unavailable", "the port of a database cannot be changed")
		}
		if w.Cluster != d.Wanted.Cluster {
			return nil, state.Invalid("invalid_oss_cluster_configuration", "oss_cluster can only be set when a database is created")
		}
		if problem := s.TakesRegion(d.Release, &d.Wanted.Region, w.Region); problem != nil {
			return nil, problem
		}
		if problem := checkWanted(s, id, &d.Wanted, &w); problem != nil {
			return nil, problem
		}
		if problem := s.TakesWitness(d.Release); problem != nil && w.Witness && !d.Wanted.Witness {
			return nil, problem
		}
		if problem := place.Larger(s, d, &w); problem != nil {
			return nil, problem
		}
		text := w.Name
		if what := describeChanges(&d.Wanted, &w); what != "" {
			text += ": " + what
		}
		becomesRackAware := w.Zones && !d.Wanted.Zones
		if d.Wanted = w; becomesRackAware {
			if problem := spreadOverZones(s, d, q.Machines.Up); problem != nil {
				return nil, problem
			}
		}
		if _, problem := place.Members(s, d, q.Machines.Up); problem != nil && w.Replicated {
			return nil, problem
		}
		d.Action = state.NewActionID()
		d.Status, d.Changed, d.Reason = state.Changing, time.Now().UTC().Truncate(time.Second), ""
		then = d
		if try {
			return nil, nil
		}
		return applyAlso(s, d, []system.Event{{Type: events.DatabaseUpdated, Database: id, Text: text}}, also)
	})
	if err != nil || try {
		return then, err
	}
	return s.Databases[id], nil
}

// DeleteDatabase marks a database for deletion, which cannot be undone. During an adoption, it
// tries to cancel the adoption instead, so that the original server keeps running.
func (q *Requests) DeleteDatabase(ctx context.Context, who string, id int) (*state.Database, error) {
	s, err := q.Cluster.Load().Change(ctx, who, func(s *state.State) ([]system.Event, error) {
		d, err := Find(s, id)
		if err != nil {
			return nil, err
		}
		if d.Status == state.Deleting {
			return nil, &state.Problem{Code: "db_busy", Text: "the database is already being deleted", Busy: true}
		}
		if control.GivesBack(d) {
			return control.CallOff(d)
		}
		d.Status, d.Changed = state.Deleting, time.Now().UTC().Truncate(time.Second)
		return []system.Event{{Type: events.DeletionRequested, Database: id, Text: d.Wanted.Name}}, nil
	})
	if err != nil {
		return nil, err
	}
	return s.Databases[id], nil
}

// Find returns the database with an ID. It treats the system database as nonexistent.
func Find(s *state.State, id int) (*state.Database, error) {
	if d := s.Databases[id]; d != nil && id != state.System {
		return d, nil
	}
	return nil, &state.Problem{Code: "db_not_found", Text: fmt.Sprintf("database %d does not exist", id), Missing: true}
}

// FindActive is like Find, but fails with db_busy unless the database is active, with no other
// change in progress.
func FindActive(s *state.State, id int) (*state.Database, error) {
	d, err := Find(s, id)
	if err == nil && d.Status != state.Active {
		err = &state.Problem{Code: "db_busy", Text: fmt.Sprintf("database %d is %s: try again shortly", id, d.Status), Busy: true}
	}
	return d, err
}
