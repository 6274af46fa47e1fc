package backups

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"time"

	"github.com/quorate/quorate/manager/backups/plan"
	"github.com/quorate/quorate/manager/events"
	"github.com/quorate/quorate/manager/route"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/system"
)

// In the API, backup settings are fields of the database object. This file separates them from the
// other fields of a request, validates them and applies them.

// Wish is the backup-related part of a request to create or update a database.
type Wish struct {
	fields map[string]json.RawMessage
	owner  bool
	offset int // random; generated once, because the edit may be retried
}

// Split extracts the backup settings from a request, and returns the remaining body. The Wish is
// nil if there are none. Read-only backup fields are dropped, because clients may send them back.
// For owner, see plan.Location.Owner.
func Split(body []byte, owner bool) (*Wish, []byte, error) {
	all := map[string]json.RawMessage{}
	if route.Decode(body, &all) != nil {
		return nil, body, nil // the parser of the remaining body reports the error
	}
	w := &Wish{fields: map[string]json.RawMessage{}, owner: owner, offset: rand.Int()}
	for _, name := range plan.Fields {
		if text, given := all[name]; given && string(text) != "null" {
			w.fields[name] = text
		}
		delete(all, name)
	}
	for _, name := range readOnlyFields() {
		delete(all, name)
	}
	rest, err := json.Marshal(all)
	if len(w.fields) == 0 {
		w = nil
	}
	return w, rest, err
}

// Alone reports whether the rest of a request has nothing else to change.
func Alone(rest []byte) bool {
	all := map[string]json.RawMessage{}
	if json.Unmarshal(rest, &all) != nil {
		return false
	}
	maps.DeleteFunc(all, func(name string, text json.RawMessage) bool { return name == "uid" || string(text) == "null" })
	return len(all) == 0
}

// of returns the result of applying the update to was.
func (w *Wish) of(was *plan.Settings) (*plan.Settings, error) {
	is, problem := was.Edit(w.fields, w.owner, func(below int) int { return w.offset % below }, time.Now())
	if problem != nil {
		return nil, problem
	}
	return is, nil
}

// Try validates the update and tests that its location can store backups. It skips the test if
// backups are already enabled at the same location. database is 0 for a new database.
func (w *Wish) Try(ctx context.Context, s *state.State, database int, p Places) error {
	if w == nil {
		return nil
	}
	was := plan.Of(s, database)
	is, err := w.of(was)
	if err != nil || is.Location == nil || was.Location != nil && *is.Location == *was.Location && was.On {
		return err
	}
	if _, err := p.Look(ctx, &Question{Database: database, Location: is.Location, Test: true}); err != nil {
		return state.Invalid("invalid_backup_location", "backup_location: cannot store backups at %s: %v", is.Location.Shown(), err)
	}
	return nil
}

// Edit applies the update to s and returns its events, or nil if nothing changes.
func (w *Wish) Edit(s *state.State, d *state.Database) ([]system.Event, error) {
	if w == nil {
		return nil, nil
	}
	was := plan.Of(s, d.ID)
	is, err := w.of(was)
	if err != nil {
		return nil, err
	}
	if is.Series == "" && is.Location != nil {
		is.Series = fmt.Sprintf("%.30s-%d-%.8s", d.Wanted.Name, d.ID, s.Cluster.ID)
	}
	text := is.Differs(was)
	if text == "" {
		return nil, nil
	}
	return []system.Event{{Type: events.DatabaseUpdated, Database: d.ID, Text: d.Wanted.Name + ": " + text}}, is.Store(s, d.ID)
}

// Cluster is what this package needs of the managers.
type Cluster interface {
	State() *state.State
	Machine() int
	// Change commits an edit and returns the new state. If edit returns nil events, nothing is
	// stored; an empty slice stores the edit without an event.
	Change(ctx context.Context, who string, edit func(*state.State) ([]system.Event, error)) (*state.State, error)
}

// Store commits the backup settings without changing the rest of the database.
func (w *Wish) Store(ctx context.Context, c Cluster, who string, database int) (*state.Database, error) {
	s, err := c.Change(ctx, who, func(s *state.State) ([]system.Event, error) {
		d := s.Databases[database]
		if d == nil || database == state.System {
			return nil, noDatabase(database)
		}
		return w.Edit(s, d)
	})
	if err != nil {
		return nil, err
	}
	return s.Databases[database], nil
}

func noDatabase(id int) error {
	return &state.Problem{Code: "db_not_found", Text: "database " + strconv.Itoa(id) + " does not exist", Missing: true}
}

// readOnlyFields returns the backup fields that appear in responses but cannot be set.
func readOnlyFields() []string {
	return slices.DeleteFunc(slices.Collect(maps.Keys(Shown(&state.State{}, 0, nil))), func(name string) bool { return slices.Contains(plan.Fields, name) })
}
