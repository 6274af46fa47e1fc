package backups

import (
	"context"
	"encoding/json"
	"slices"
	"time"

	"github.com/quorate/quorate/manager/access"
	"github.com/quorate/quorate/manager/actions"
	"github.com/quorate/quorate/manager/backups/plan"
	"github.com/quorate/quorate/manager/requests"
	"github.com/quorate/quorate/manager/route"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/system"
)

// Managers is what the routes need from the cluster's managers.
type Managers interface {
	Cluster
	Places
	Servers
	Testers
	// Progress returns the current progress of jobs.
	Progress(ctx context.Context) Progress
	// Infos returns the INFO fields of a database's reachable members.
	Infos(ctx context.Context, d *state.Database) []map[string]string
	// CreateDatabase adds a database to the desired state. See package requests.
	CreateDatabase(ctx context.Context, who string, id int, w state.Wanted, try bool, also ...requests.Also) (*state.Database, error)
}

// Routes returns the API routes for backups, exports and imports.
func Routes(m Managers) []*route.Route {
	a := &handlers{m}
	all := []*route.Route{
		{Pattern: "GET /v1/bdbs/{uid}/backups", Right: access.ViewDatabases, Run: a.overview},
		{Pattern: "GET /v1/bdbs/{uid}/backups/stored", Right: access.ViewDatabases, Run: a.stored},
		{Pattern: "POST /v1/bdbs/{uid}/backups", Right: access.ExportDatabase, Run: a.now},
		{Pattern: "POST /v1/bdbs/{uid}/backups/restore_test", Right: access.ExportDatabase, Run: a.testNow},
		{Pattern: "POST /v1/backups/list", Right: access.ImportDatabase, Run: a.listLocation},
		{Pattern: "POST /v1/bdbs/{uid}/actions/export", Right: access.ExportDatabase, Run: a.export},
		{Pattern: "POST /v1/bdbs/{uid}/actions/import", Right: access.ImportDatabase, Run: a.load},
		{Pattern: "POST /v1/bdbs/{uid}/actions/restore", Right: access.ImportDatabase, Run: a.restore},
	}
	for name, kind := range kinds {
		all = append(all, &route.Route{Pattern: "PUT /v1/bdbs/{uid}/actions/" + name + "_reset_status", Right: access.UpdateDatabase, Run: a.reset(kind)})
	}
	return all
}

type handlers struct{ Managers }

// Overview is the backup status of a database in the API.
type Overview struct {
	Settings *plan.Settings `json:"settings"` // with secrets hidden
	// Place is the backup location without credentials, or "".
	Place string `json:"place"`
	// Last is the last good backup, and Next is when the next one is due. Both may be null.
	Last *plan.Good `json:"last_good"`
	Next *time.Time `json:"next_time"`
	// Age is the age of the last good backup, and Late is how overdue the next one is.
	Age  int64 `json:"age_seconds"`
	Late int64 `json:"late_seconds"`
	// Running is the backup in progress, or null.
	Running *Running `json:"running"`
	// Archive is the status of the log archive, or null.
	Archive *Archive `json:"archive"`
	// Failed is the latest failure since the last good backup, or null.
	Failed *Failed `json:"last_failure"`
	// RestoreTest reports when the backups were last proved to be restorable.
	RestoreTest *RestoreTest `json:"restore_test"`
}

// Running is a backup that is being taken.
type Running struct {
	Action   string    `json:"action_uid"`
	Machine  int       `json:"node_uid"`
	Began    time.Time `json:"start_time"`
	Progress int       `json:"progress"` // percent
	Text     string    `json:"description"`
}

// Failed describes a failed backup or restore test.
type Failed struct {
	Time     time.Time `json:"time"`
	Reason   string    `json:"reason"`
	Attempts int       `json:"attempts"` // since the last success
}

func (a *handlers) overview(r *route.Request) (any, error) {
	d, err := r.Database()
	if err != nil {
		return nil, err
	}
	v := overviewOf(r.State, d.ID, a.Progress(r.Context()), time.Now())
	if o := plan.Of(r.State, d.ID); o.Archived() {
		v.Archive = archiveOf(o, d, a.Infos(r.Context(), d), time.Now())
		confirmSettings(r.Context(), a, r.State, d, v.Archive)
	}
	return v, nil
}

func overviewOf(s *state.State, id int, far Progress, now time.Time) *Overview {
	o, r := plan.Of(s, id), plan.RecordOf(s, id)
	seen := *o
	seen.Location = o.Location.Masked()
	v := &Overview{Settings: &seen, Place: o.Location.Shown(), Last: r.Good, Late: int64(plan.Late(o, r, now).Seconds())}
	if r.Good != nil && r.Good.Damaged {
		v.Last = nil
	}
	if r.Good != nil || o.Active() {
		v.Age = int64(plan.Age(o, r, now).Seconds())
	}
	if o.Active() {
		next := latest(plan.Next(o, r, now), now).UTC().Truncate(time.Second)
		v.Next = &next
	}
	if a := s.Actions[r.Action]; a != nil && a.Status == state.ActionRunning {
		job := far(a)
		v.Running = &Running{Action: a.ID, Machine: a.Machine, Began: a.Began, Progress: job.Percent, Text: job.Said}
	}
	v.RestoreTest = restoreTestOf(s, id, now)
	if r.Failures > 0 {
		v.Failed = &Failed{Time: r.Failed, Reason: r.Reason, Attempts: r.Failures}
	}
	return v
}

// Stored lists the contents of a backup location.
type Stored struct {
	Place   string   `json:"place"` // "": no location is configured
	Backups []Backup `json:"backups"`
	// Archives are the log archives. They are listed only for a whole location.
	Archives []StoredArchive `json:"archives,omitzero"`
}

// Backup is an entry in the listing of a location, as "quorate verify --json" prints it.
type Backup struct {
	ID     string    `json:"id"`
	Series string    `json:"series"`
	Time   time.Time `json:"time"`
	// State is good, unfinished (in progress or interrupted), missing (deleted), damaged (files are
	// missing or truncated) or unreadable (files cannot be checked).
	State     string `json:"state"`
	Problem   string `json:"problem,omitempty"` // why it is damaged or unreadable
	Keys      int64  `json:"keys"`
	Bytes     int64  `json:"bytes"`
	Encrypted bool   `json:"encrypted"`
}

// stored lists a database's backups in its location, the newest first.
func (a *handlers) stored(r *route.Request) (any, error) {
	d, err := r.Database()
	if err != nil {
		return nil, err
	}
	return a.list(r.Context(), d.ID, plan.Of(r.State, d.ID))
}

func (a *handlers) list(ctx context.Context, id int, o *plan.Settings) (*Stored, error) {
	if o.Location == nil {
		return &Stored{Backups: []Backup{}}, nil
	}
	all, err := a.contents(ctx, id, o.Location)
	if err != nil {
		return nil, err
	}
	all.Backups, all.Archives = slices.DeleteFunc(all.Backups, func(b Backup) bool { return b.Series != o.Series }), nil
	damaged := plan.TestsOf(a.State(), id).Damaged
	for i := range all.Backups {
		if b := &all.Backups[i]; b.State == "good" && slices.Contains(damaged, b.ID) {
			b.State, b.Problem = "damaged", "it failed a restore test"
		}
	}
	return all, nil
}

// job returns the response to a request that has started a job.
func job(id string, text string) map[string]any {
	return map[string]any{"action_uid": id, "description": text}
}

// now starts a backup immediately. It counts as the backup of the current interval.
func (a *handlers) now(r *route.Request) (any, error) {
	d, err := r.Database()
	if err != nil {
		return nil, err
	}
	s, err := a.Change(r.Context(), r.Who.Name, func(s *state.State) ([]system.Event, error) {
		if s.Databases[d.ID] == nil {
			return nil, noDatabase(d.ID)
		}
		return begin(s, d.ID, r.Who.Name, a.Machine(), a.Up)
	})
	if err != nil {
		return nil, err
	}
	return job(plan.RecordOf(s, d.ID).Action, "Backup was triggered"), nil
}

func (a *handlers) export(r *route.Request) (any, error) {
	var in struct {
		To   json.RawMessage `json:"export_location"`
		Mail bool            `json:"email_notification"` // ignored; package alerts sends email
	}
	if err := r.Decode(&in); err != nil {
		return nil, err
	}
	return a.begin(r, actions.Export, map[string]string{"to": string(in.To)}, "Export was triggered")
}

func (a *handlers) load(r *route.Request) (any, error) {
	var in struct {
		selection
		From json.RawMessage `json:"dataset_import_sources"`
		Skip bool            `json:"skip_unsupported"`
		Mail bool            `json:"email_notification"`
	}
	if err := r.Decode(&in); err != nil {
		return nil, err
	}
	settings, err := a.importSettings(r, in.From, &in.selection)
	if err != nil {
		return nil, err
	}
	if in.Skip {
		settings[actions.SkipUnsupported] = "true"
	}
	return a.begin(r, actions.Import, settings, "Import was triggered")
}

// begin starts an export or import job.
func (a *handlers) begin(r *route.Request, kind state.ActionKind, settings map[string]string, text string) (any, error) {
	d, err := r.Database()
	if err != nil {
		return nil, err
	}
	wanted := actions.Request{Kind: kind, Database: d.ID, Settings: settings, Who: r.Who.Name, Anywhere: true}
	if r.Who.How == access.Machine {
		// A local caller means a path on this machine, so prefer it if it has a replica.
		wanted.Owner, wanted.Anywhere = a.Machine(), false
	}
	one, err := actions.Begin(r.Context(), a, wanted, a.Up)
	if err != nil {
		return nil, err
	}
	return job(one.ID, text), nil
}

// reset returns the handler that clears the status of the last job of a kind.
func (a *handlers) reset(kind state.ActionKind) func(*route.Request) (any, error) {
	return func(r *route.Request) (any, error) {
		d, err := r.Database()
		if err != nil {
			return nil, err
		}
		_, err = a.Change(r.Context(), r.Who.Name, func(s *state.State) ([]system.Event, error) {
			now := plan.RecordOf(s, d.ID)
			if now.Reset == nil {
				now.Reset = map[state.ActionKind]time.Time{}
			}
			now.Reset[kind] = time.Now().UTC().Truncate(time.Second)
			return []system.Event{}, now.Store(s, d.ID)
		})
		return map[string]any{}, err
	}
}
