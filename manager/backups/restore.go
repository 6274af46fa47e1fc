package backups

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/quorate/quorate/manager/access"
	"github.com/quorate/quorate/manager/actions"
	"github.com/quorate/quorate/manager/backups/plan"
	"github.com/quorate/quorate/manager/place"
	"github.com/quorate/quorate/manager/route"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/system"
)

// By default, a restore creates a new database beside the original, because a user who has lost
// some keys rarely wants to lose all newer writes too. The request is kept in the state
// (plan.Restore) until the new database is active and can import the data.

// restore handles a request to restore a database's backup, either into a new database with the
// same settings or, with "replace", into the database itself.
func (a *handlers) restore(r *route.Request) (any, error) {
	d, err := r.Database()
	if err != nil {
		return nil, err
	}
	var in struct {
		Name    string     `json:"name"`
		Backup  *string    `json:"backup"`
		Time    *time.Time `json:"time"`
		Replace bool       `json:"replace"`
	}
	if err := r.Decode(&in); err != nil {
		return nil, err
	}
	if err := (&selection{Backup: in.Backup, Time: in.Time}).check(); err != nil {
		return nil, err
	}
	wanted := &plan.Restore{Of: d.ID, Who: r.Who.Name}
	if in.Backup != nil {
		wanted.Backup = *in.Backup
	}
	if in.Time != nil {
		wanted.Time = in.Time.UTC()
	}
	switch {
	case in.Replace && in.Name != "":
		return nil, state.Invalid("invalid_param", "replace and name are mutually exclusive: replace restores into this database, and name into a new one")
	case in.Replace:
		one, err := actions.Begin(r.Context(), a, request(a.State(), wanted, d.ID, a.Up), a.Up)
		if err != nil {
			return nil, err
		}
		return map[string]any{"uid": d.ID, "name": d.Wanted.Name, "action_uid": one.ID}, nil
	case !r.Who.MayEverywhere(access.CreateDatabase):
		return nil, &state.Problem{Code: "unauthorized_action", Text: fmt.Sprintf("restoring into a new database requires the permission %s for the whole cluster", access.CreateDatabase)}
	}
	if err := a.refuse(r.Context(), d.ID, wanted); err != nil {
		return nil, err
	}
	w := d.Wanted
	w.Directives = a.directives(r.Context(), d)
	w.Region = state.Region{} // the restored data differs from that of the regions
	if w.Name, w.Port, w.AnyPort, w.Adopted = in.Name, 0, true, false; w.Name == "" {
		w.Name = unusedName(a.State(), d.Wanted.Name+"-restored")
	}
	made, err := a.CreateDatabase(r.Context(), r.Who.Name, 0, w, false, func(s *state.State, made *state.Database) ([]system.Event, error) {
		if s.Databases[d.ID] == nil {
			return nil, noDatabase(d.ID)
		}
		made.Clients = slices.Clone(s.Databases[d.ID].Clients)
		if err := actions.CheckStored(s, settingsOf(wanted)); err != nil {
			return nil, err
		}
		placeOn(s, made, Home(s, d.ID, a.Up), a.Up)
		record := &plan.Record{Restore: wanted}
		return nil, record.Store(s, made.ID)
	})
	if err != nil {
		return nil, err
	}
	return map[string]any{"uid": made.ID, "name": made.Wanted.Name, "action_uid": made.Action}, nil
}

// placeOn places a new database again, with a full replica on home, the machine whose directory
// holds the backups. If that does not fit, the placement stays, because the directory may be shared.
func placeOn(s *state.State, d *state.Database, home int, up func(machine int) bool) {
	if at := d.MemberOn(home); home == 0 || at != nil && !at.Witness {
		return
	}
	before := d.Members
	d.Members = nil
	if first, _ := place.Members(s, d, func(id int) bool { return id == home }); len(first) > 0 {
		s.AddMember(d, home)
		if others, problem := place.Members(s, d, up); problem == nil {
			for _, id := range others {
				s.AddMember(d, id)
			}
			return
		}
	}
	d.Members = before
}

// refuse returns an error if the settings or a listing of the location show that a restore would
// fail. This avoids creating a database that stays empty.
func (a *handlers) refuse(ctx context.Context, id int, wanted *plan.Restore) error {
	s := a.State()
	if err := actions.CheckStored(s, settingsOf(wanted)); err != nil {
		return err
	}
	o := plan.Of(s, id)
	if o.Location.Type == "mount_point" && Home(s, id, a.Up) == 0 {
		// No machine of the source can list the directory, but those of the new database may have
		// it too.
		return nil
	}
	all, err := a.list(ctx, id, o)
	if err != nil || !wanted.Time.IsZero() {
		return err
	}
	// Like the job, this does not skip a damaged newest backup: only the user can accept older data.
	found := slices.IndexFunc(all.Backups, func(b Backup) bool {
		return b.ID == wanted.Backup || wanted.Backup == "" && slices.Contains([]string{"good", "damaged", "unreadable"}, b.State)
	})
	switch {
	case found < 0 && wanted.Backup == "":
		return state.Invalid("backup_not_found", "there is no good backup at %s", all.Place)
	case found < 0:
		return state.Invalid("backup_not_found", "backup: %s does not exist at %s", wanted.Backup, all.Place)
	case all.Backups[found].State == "missing":
		return state.Invalid("backup_not_found", "backup: %s is missing: it was deleted from %s", wanted.Backup, all.Place)
	case all.Backups[found].State == "damaged", all.Backups[found].State == "unreadable":
		b := all.Backups[found]
		return state.Invalid("backup_not_found", "backup: %s at %s is %s (%s): choose another backup", b.ID, all.Place, b.State, b.Problem)
	case all.Backups[found].Encrypted:
		return actions.Encrypted(o.Location, "", "--series", all.Backups[found].ID)
	}
	return nil
}

func busy(err error) bool {
	var p *state.Problem
	return errors.As(err, &p) && p.Busy
}

// unusedName returns a database name based on name, with a numeric suffix if name is taken.
func unusedName(s *state.State, name string) string {
	name = fmt.Sprintf("%.60s", name)
	for n, is := 2, name; ; n++ {
		if !slices.ContainsFunc(s.DatabaseIDs(), func(id int) bool { return s.Databases[id].Wanted.Name == is }) {
			return is
		}
		is = fmt.Sprintf("%s-%d", name, n)
	}
}

// settingsOf returns the settings of the import job for a restore.
func settingsOf(wanted *plan.Restore) map[string]string {
	settings := map[string]string{"of": strconv.Itoa(wanted.Of)}
	if wanted.Backup != "" {
		settings["backup"] = wanted.Backup
	}
	if !wanted.Time.IsZero() {
		settings["time"] = wanted.Time.Format(time.RFC3339Nano)
	}
	return settings
}

// request returns the job that restores a backup into a database.
func request(s *state.State, wanted *plan.Restore, into int, up func(machine int) bool) actions.Request {
	r := actions.Request{Kind: actions.Import, Database: into, Settings: settingsOf(wanted), Who: wanted.Who, Anywhere: true}
	if at := Home(s, wanted.Of, up); at != 0 && s.Databases[into].MemberOn(at) != nil && s.Databases[into].MemberOn(at).Joined {
		r.Machine = at
	}
	return r
}

// restorable reports whether a new database is active and has a pending restore.
func restorable(s *state.State, id int) bool {
	d := s.Databases[id]
	return d != nil && d.Status == state.Active && plan.RecordOf(s, id).Restore != nil
}

// load starts the import job for a pending restore.
func load(ctx context.Context, c Cluster, id int, up func(machine int) bool) error {
	_, err := c.Change(ctx, "", func(s *state.State) ([]system.Event, error) {
		if !restorable(s, id) {
			return nil, nil
		}
		r := plan.RecordOf(s, id)
		wanted := r.Restore
		r.Restore = nil
		_, happened, err := actions.Add(s, request(s, wanted, id, up), c.Machine(), up)
		if busy(err) {
			return nil, err
		}
		// The source may have been deleted. Record a failed job, where users will look for the
		// outcome.
		if err != nil {
			s.Begin(state.Action{Kind: actions.Import, Databases: []int{id}, Who: wanted.Who, Job: &state.Job{}, Machine: c.Machine()}, time.Now()).End(state.ActionFailed, err.Error(), time.Now())
			happened = []system.Event{}
		}
		return happened, r.Store(s, id)
	})
	return err
}
