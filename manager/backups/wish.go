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

// The settings of backups are fields of the database in the API, beside those of others. So a request is read in two parts.

// Wish is what a request says of a database's backups.
type Wish struct {
	fields map[string]json.RawMessage
	owner  bool
	offset int // drawn once, as the state may be edited again
}

// Split takes what is about backups out of a request to make or change a database, and returns the rest. The wish is nil if there is none. Fields that answers
// have are left out, as requests may bring them back. owner reports whether it comes from who runs a manager.
func Split(body []byte, owner bool) (*Wish, []byte, error) {
	all := map[string]json.RawMessage{}
	if route.Decode(body, &all) != nil {
		return nil, body, nil // who reads the rest says what is wrong
	}
	w := &Wish{fields: map[string]json.RawMessage{}, owner: owner, offset: rand.Int()}
	for _, name := range plan.Fields {
		if text, given := all[name]; given && string(text) != "null" {
			w.fields[name] = text
		}
		delete(all, name)
	}
	for _, name := range onlyRead() {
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

// of returns the settings that a database is to have.
func (w *Wish) of(was *plan.Settings) (*plan.Settings, error) {
	is, problem := was.Edit(w.fields, w.owner, func(below int) int { return w.offset % below }, time.Now())
	if problem != nil {
		return nil, problem
	}
	return is, nil
}

// Try has a machine look whether the place can have backups, if it is another one than before. database is 0 for one that is to be made.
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

// Edit has a state that is being changed say what is wanted, and returns what has happened: nil if nothing is different.
func (w *Wish) Edit(s *state.State, d *state.Database) ([]system.Event, error) {
	if w == nil {
		return nil, nil
	}
	was := plan.Of(s, d.ID)
	is, err := w.of(was)
	if err != nil {
		return nil, err
	}
	if is.Location.Shown() != was.Location.Shown() {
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
	// Change edits the state, and returns the new one when it is stored. Without events, not even an empty list, there is nothing to change.
	Change(ctx context.Context, who string, edit func(*state.State) ([]system.Event, error)) (*state.State, error)
}

// Store changes what a request says, and nothing else of the database.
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

// onlyRead returns the fields that answers have and that nobody can set.
func onlyRead() []string {
	return slices.DeleteFunc(slices.Collect(maps.Keys(Shown(&state.State{}, 0, nil))), func(name string) bool { return slices.Contains(plan.Fields, name) })
}
