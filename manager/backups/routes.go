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

// Managers are those of all machines.
type Managers interface {
	Cluster
	Places
	Servers
	Testers
	// Progress returns how far jobs are now.
	Progress(ctx context.Context) Progress
	// Infos returns what INFO says at the members of a database that answer.
	Infos(ctx context.Context, d *state.Database) []map[string]string
	// CreateDatabase stores that a database is wanted: see package requests.
	CreateDatabase(ctx context.Context, who string, id int, w state.Wanted, try bool, also ...requests.Also) (*state.Database, error)
}

// Routes are those about backups, exports and imports.
func Routes(m Managers) []*route.Route {
	a := &answers{m}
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

type answers struct{ Managers }

// Overview is how the backups of a database are.
type Overview struct {
	Settings *plan.Settings `json:"settings"` // with secrets hidden
	// Place is where they are, in a few words; "": nowhere.
	Place string `json:"place"`
	// Last is the last good one, and Next when the next one is due; null: there is none.
	Last *plan.Good `json:"last_good"`
	Next *time.Time `json:"next_time"`
	// Age is how many seconds old the last good one is, and Late by how many the next one is late.
	Age  int64 `json:"age_seconds"`
	Late int64 `json:"late_seconds"`
	// Running is the job that takes one; null: there is none.
	Running *Running `json:"running"`
	// Archive has every moment of some time; null: there is none.
	Archive *Archive `json:"archive"`
	// Failed is the last attempt since the last good one; null: none has failed.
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

// Failed is an attempt that has failed.
type Failed struct {
	Time     time.Time `json:"time"`
	Reason   string    `json:"reason"`
	Attempts int       `json:"attempts"` // since the last good backup
}

func (a *answers) overview(r *route.Request) (any, error) {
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

// Stored is what there is to restore from.
type Stored struct {
	Place   string   `json:"place"` // "": there is none
	Backups []Backup `json:"backups"`
	// Archives are the log archives. They are listed only for a whole location.
	Archives []StoredArchive `json:"archives,omitzero"`
}

// Backup is one of the place, as the program lists it.
type Backup struct {
	ID        string    `json:"id"`
	Series    string    `json:"series"`
	Time      time.Time `json:"time"`
	State     string    `json:"state"`             // good; unfinished: it is being taken, or was interrupted; missing: somebody has deleted it; damaged: files are missing or truncated; unreadable: they cannot be checked
	Problem   string    `json:"problem,omitempty"` // why it is damaged or unreadable
	Keys      int64     `json:"keys"`
	Bytes     int64     `json:"bytes"`
	Encrypted bool      `json:"encrypted"`
}

// stored asks the place of a database which backups of it are there, the newest first.
func (a *answers) stored(r *route.Request) (any, error) {
	d, err := r.Database()
	if err != nil {
		return nil, err
	}
	return a.list(r.Context(), d.ID, plan.Of(r.State, d.ID))
}

func (a *answers) list(ctx context.Context, id int, o *plan.Settings) (*Stored, error) {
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

// job is the answer to whoever has had one begin.
func job(id string, text string) map[string]any {
	return map[string]any{"action_uid": id, "description": text}
}

// now takes a backup at once. The schedule goes on from it.
func (a *answers) now(r *route.Request) (any, error) {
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

func (a *answers) export(r *route.Request) (any, error) {
	var in struct {
		To   json.RawMessage `json:"export_location"`
		Mail bool            `json:"email_notification"` // who wants mails of databases gets them: see package alerts
	}
	if err := r.Decode(&in); err != nil {
		return nil, err
	}
	return a.begin(r, actions.Export, map[string]string{"to": string(in.To)}, "Export was triggered")
}

func (a *answers) load(r *route.Request) (any, error) {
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

// begin has a job read or write places.
func (a *answers) begin(r *route.Request, kind state.ActionKind, settings map[string]string, text string) (any, error) {
	d, err := r.Database()
	if err != nil {
		return nil, err
	}
	wanted := actions.Request{Kind: kind, Database: d.ID, Settings: settings, Who: r.Who.Name, Anywhere: true}
	if r.Who.How == access.Machine {
		wanted.Owner, wanted.Anywhere = a.Machine(), false // a path is one on his machine, if that has a copy
	}
	one, err := actions.Begin(r.Context(), a, wanted, a.Up)
	if err != nil {
		return nil, err
	}
	return job(one.ID, text), nil
}

// reset forgets how the last job of a kind has ended.
func (a *answers) reset(kind state.ActionKind) func(*route.Request) (any, error) {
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
