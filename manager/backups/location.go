package backups

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/manager/access"
	"github.com/quorate/quorate/manager/actions"
	"github.com/quorate/quorate/manager/backups/plan"
	"github.com/quorate/quorate/manager/route"
	"github.com/quorate/quorate/manager/state"
)

// After a database or a whole cluster is lost, only the backup location is left. The manager lists
// it, and imports a backup or a restore point into a database that the operator has created.
// Creating that database in the same request was rejected: backups hold no passwords or settings,
// so the data would be restored into a database that is open to everyone.

// StoredArchive is a log archive in a backup location.
type StoredArchive struct {
	ID        string    `json:"id"` // the name of its directory
	Encrypted bool      `json:"encrypted"`
	Changed   time.Time `json:"changed,omitzero"`
}

// listLocation lists all backups and log archives in a location. It is a POST because the location
// may contain credentials, which must not appear in a URL.
func (a *handlers) listLocation(r *route.Request) (any, error) {
	var in struct {
		Location json.RawMessage `json:"backup_location"`
	}
	if err := r.Decode(&in); err != nil {
		return nil, err
	}
	l, problem := plan.ReadLocation(in.Location, nil, r.Who.How == access.Machine)
	if problem != nil {
		return nil, problem
	}
	return a.contents(r.Context(), 0, l)
}

// contents lists a location, newest first. With database 0 this machine reads it.
func (a *handlers) contents(ctx context.Context, database int, l *plan.Location) (*Stored, error) {
	all := &Stored{}
	text, err := a.Look(ctx, &Question{Database: database, Location: l})
	if err == nil {
		err = json.Unmarshal([]byte(text), all)
	}
	if err != nil {
		return nil, &state.Problem{Code: "backup_location_unavailable", Text: fmt.Sprintf("%s: %v", l.Shown(), err), Busy: true}
	}
	all.Place, all.Backups, all.Archives = l.Shown(), append([]Backup{}, all.Backups...), append([]StoredArchive{}, all.Archives...)
	slices.SortFunc(all.Backups, func(a, b Backup) int { return b.Time.Compare(a.Time) })
	slices.SortFunc(all.Archives, func(a, b StoredArchive) int { return b.Changed.Compare(a.Changed) })
	return all, nil
}

// selection holds the request fields that choose what to restore. nil means that a field is absent.
type selection struct {
	Backup  *string    `json:"backup"` // a backup, or a series whose newest good backup is meant
	Archive *string    `json:"archive"`
	Time    *time.Time `json:"time"`
}

// check refuses empty values. They usually come from an unset variable, and treating them as absent
// would restore other data than the client intended.
func (c *selection) check() error {
	switch {
	case c.Time != nil && c.Time.Unix() <= 0:
		return state.Invalid("invalid_param", "time: %s is not a restore point: give a time such as 2026-12-21T14:03:20Z, or omit the field", c.Time.Format(time.RFC3339))
	case c.Backup != nil && *c.Backup == "" && c.Time == nil:
		return state.Invalid("invalid_param", "backup is empty: give the name of a backup, or omit the field")
	}
	return nil
}

// importSettings returns the settings of the job for an import request.
func (a *handlers) importSettings(r *route.Request, sources json.RawMessage, c *selection) (map[string]string, error) {
	if *c == (selection{}) {
		return map[string]string{"from": string(sources)}, nil
	}
	if err := c.check(); err != nil {
		return nil, err
	}
	settings := map[string]string{"location": string(sources)}
	if c.Backup != nil {
		settings["backup"] = *c.Backup
	}
	if c.Archive != nil {
		settings["archive"] = *c.Archive
	}
	if c.Time != nil {
		settings["time"] = c.Time.UTC().Format(time.RFC3339Nano)
	}
	var list []json.RawMessage
	if json.Unmarshal(sources, &list) == nil && len(list) == 1 {
		sources = list[0]
	}
	// The listing only improves errors. The job may run on another machine, and it checks the
	// location and the whole source before it deletes anything.
	if l, problem := plan.ReadLocation(sources, nil, r.Who.How == access.Machine); problem == nil {
		if all, err := a.contents(r.Context(), 0, l); err == nil {
			return settings, all.refuse(l, settings)
		}
	}
	return settings, nil
}

// refuse returns why the settings of an import cannot work with the contents of a location.
func (all *Stored) refuse(l *plan.Location, settings map[string]string) error {
	var names []string
	for _, one := range all.Archives {
		if names = append(names, one.ID); one.ID != settings["archive"] || !one.Encrypted {
			continue
		}
		if at := settings["time"]; at != "" {
			return actions.Encrypted(l, one.ID, "--at", at)
		}
		return actions.Encrypted(l, one.ID)
	}
	name, byBackup := settings["backup"]
	if !byBackup && len(names) > 0 && !slices.Contains(names, settings["archive"]) {
		return state.Invalid("backup_not_found", "archive: %.80q is not a log archive in %s: choose one of %.600s", settings["archive"], all.Place, strings.Join(names, ", "))
	}
	i := slices.IndexFunc(all.Backups, func(b Backup) bool { return b.ID == name || b.Series == name && b.State == "good" })
	if byBackup && i >= 0 && all.Backups[i].Encrypted {
		return actions.Encrypted(l, "", "--series", all.Backups[i].ID)
	}
	return nil
}
