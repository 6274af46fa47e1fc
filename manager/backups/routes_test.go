package backups

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/manager/access"
	"github.com/quorate/quorate/manager/actions"
	"github.com/quorate/quorate/manager/backups/plan"
	"github.com/quorate/quorate/manager/cluster/clustertest"
	"github.com/quorate/quorate/manager/events"
	"github.com/quorate/quorate/manager/jobs"
	"github.com/quorate/quorate/manager/requests"
	"github.com/quorate/quorate/manager/route/routetest"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/system"
)

// managers are those of a cluster in memory, all of which answer.
type managers struct {
	*clustertest.Cluster
	servers
	refuse error  // of all places
	stored string // what a place answers
}

func (m *managers) Up(int) bool                     { return true }
func (m *managers) Runs(int, state.ActionKind) bool { return true }
func (m *managers) Progress(context.Context) Progress {
	return func(*state.Action) jobs.Status { return jobs.Status{Percent: 40, Said: "copying: 40%"} }
}
func (m *managers) CreateDatabase(ctx context.Context, who string, _ int, w state.Wanted, _ bool, also ...requests.Also) (*state.Database, error) {
	made := &state.Database{ID: 7, Status: state.Pending, Wanted: w, Members: []*state.Member{{ID: 77, Machine: 1, Joined: true}}}
	_, err := m.Change(ctx, who, func(s *state.State) ([]system.Event, error) {
		s.Databases[made.ID] = made
		happened, err := also[0](s, made)
		return append([]system.Event{{Type: events.DatabaseCreated}}, happened...), err
	})
	return made, err
}
func (m *managers) Infos(context.Context, *state.Database) []map[string]string {
	return []map[string]string{{"quorate_archive_enabled": "1", "quorate_archive_seconds_behind": "2", "quorate_archive_last_write_status": "ok"}}
}
func (m *managers) Look(context.Context, *Question) (string, error) { return m.stored, m.refuse }

// ask returns what a route answers to a member of the databases, or why not.
func ask(t *testing.T, m *managers, request, body string) string {
	t.Helper()
	text, err := routetest.Ask(t, Routes(m), m.State(), access.DBMember, request, body)
	if err != nil {
		return err.Error()
	}
	return text
}

// TestRoutes: what a page shows, and what people have done at once.
func TestRoutes(t *testing.T) {
	m := &managers{Cluster: saved(t, 1)}
	var v Overview
	look := func() string {
		text := ask(t, m, "GET /v1/bdbs/1/backups", "")
		v = Overview{}
		if err := json.Unmarshal([]byte(text), &v); err != nil {
			t.Fatal(text)
		}
		return text
	}
	if text := look(); v.Place != "s3://x" || v.Last != nil || v.Next == nil || v.Running != nil || !v.Settings.On {
		t.Error(text)
	}
	if got := ask(t, m, "POST /v1/bdbs/1/backups", ""); !strings.Contains(got, "action_uid") {
		t.Error(got)
	}
	if got := ask(t, m, "POST /v1/bdbs/1/backups", ""); !strings.Contains(got, "another scheduled-backup is already running") {
		t.Error(got)
	}
	if text := look(); v.Running == nil || v.Running.Progress != 40 {
		t.Error(text)
	}
	if got := Shown(m.State(), 1, m.Progress(t.Context())); got["backup_status"] != "exporting" || got["backup_progress"] != 40 || got["import_status"] != "idle" || got["export_status"] != "" {
		t.Errorf("%v", got)
	}
	end(t, m.Cluster, 1, state.ActionFailed, "mkdir x: permission denied")
	if _, err := step(t, m.Cluster, 1, all); err != nil {
		t.Fatal(err)
	}
	if text := look(); v.Failed == nil || v.Failed.Reason != "mkdir x: permission denied" || v.Failed.Attempts != 1 || v.Running != nil {
		t.Error(text)
	}
	if got := Shown(m.State(), 1, nil); got["backup_status"] != "failed" || got["backup_failure_reason"] != "no-permission" {
		t.Errorf("%v", got)
	}
	for _, one := range []struct{ request, body, want string }{
		{"PUT /v1/bdbs/1/actions/backup_reset_status", "", "{}"},
		{"POST /v1/bdbs/1/actions/export", `{}`, "to is required"},
		{"POST /v1/bdbs/1/actions/export", `{"export_location":{"type":"mount_point","path":"/mnt/x"}}`, "Only the system user running a manager"},
		{"POST /v1/bdbs/1/actions/import", `{"dataset_import_sources":[]}`, "0 locations given, but 1 to"},
		{"POST /v1/bdbs/9/actions/import", `{"dataset_import_sources":["x"]}`, "database 9 does not exist"},
		{"POST /v1/bdbs/1/actions/import", `{"dataset_import_sources":[{"type":"url","url":"https://ann:hush@h/a.rdb"},"b.rdb"],"email_notification":true}`, "Import was triggered"},
	} {
		if got := ask(t, m, one.request, one.body); !strings.Contains(got, one.want) || strings.Contains(got, "hush") {
			t.Errorf("%s %s: %s, want %s", one.request, one.body, got, one.want)
		}
	}
	if got := Shown(m.State(), 1, nil); got["backup_status"] != "" || got["import_status"] != "importing" {
		t.Errorf("%v", got)
	}
	m.Set(t, func(s *state.State) {
		newest(s, 1, actions.Import).End(state.ActionCompleted, "restored 3 of 3 keys", time.Now())
	})
	if text := fmt.Sprintf("%+v", newest(m.State(), 1, actions.Import).Job); strings.Contains(text, "hush") {
		t.Errorf("the list keeps a password: %s", text)
	}
	if got := Shown(m.State(), 1, nil); got["import_status"] != "succeeded" || got["last_import_time"] == nil {
		t.Errorf("%v", got)
	}
}

// TestWish: what is about backups is taken out of a request about a database, a place that can't have any is refused, and nothing is lost meanwhile.
func TestWish(t *testing.T) {
	m := &managers{Cluster: clustertest.New(t, 1)}
	m.Set(t, func(s *state.State) {
		s.Databases[1] = &state.Database{ID: 1, Status: state.Active, Wanted: state.Wanted{Name: "orders"}}
	})
	w, rest, err := Split([]byte(`{"memory_size":1,"backup_location":"ftp://ann:hush@h/x","last_backup_time":"x","backup_status":"","backup_interval":null}`), false)
	if err != nil || string(rest) != `{"memory_size":1}` || w == nil || Alone(rest) {
		t.Fatalf("%s %v %v", rest, w, err)
	}
	m.refuse = errors.New("530 login incorrect")
	if err := w.Try(t.Context(), m.State(), 1, m); err == nil || err.Error() != "backup_location: cannot store backups at ftp://h/x: 530 login incorrect" {
		t.Errorf("%v", err)
	}
	m.refuse = nil
	if err := w.Try(t.Context(), m.State(), 1, m); err != nil {
		t.Error(err)
	}
	if d, err := w.Store(t.Context(), m, "ann", 1); err != nil || d.Status != state.Active {
		t.Errorf("%+v, %v", d, err)
	}
	o := plan.Of(m.State(), 1)
	if !o.Active() || o.Series != "orders-1-id" || o.Location.URL != "ftp://ann:hush@h/x" {
		t.Errorf("%+v", o)
	}
	b, err := json.Marshal(Shown(m.State(), 1, nil))
	if err != nil || strings.Contains(string(b), "hush") {
		t.Errorf("%s, %v", b, err)
	}
	if w, rest, err = Split(b, false); err != nil || !Alone(rest) {
		t.Errorf("an answer that is brought back leaves %s, %v", rest, err)
	}
	m.refuse = errors.New("nobody has to be asked")
	if err := w.Try(t.Context(), m.State(), 1, m); err != nil {
		t.Error(err)
	}
	if _, err := w.Store(t.Context(), m, "ann", 1); err != nil || *plan.Of(m.State(), 1).Location != *o.Location {
		t.Errorf("%+v, %v", plan.Of(m.State(), 1), err)
	}
	happened, err := m.Events(t.Context(), 10, time.Time{}, time.Now())
	if err != nil || len(happened) != 1 || !strings.Contains(happened[0].Text, "backup_location ftp://h/x, was none") || strings.Contains(happened[0].Text, "hush") {
		t.Errorf("%+v, %v", happened, err)
	}
	if _, err := w.Store(t.Context(), m, "ann", 2); err == nil {
		t.Error("a database that isn't there has backups")
	}
}

// TestRestore: a backup becomes a new database with the rights of the old one, which gets its data as soon as it is there.
func TestRestore(t *testing.T) {
	m := &managers{Cluster: saved(t, 1)}
	m.Set(t, func(s *state.State) {
		o := plan.Of(s, 1)
		o.Series = "orders-1-id"
		s.Databases[1].Wanted.Passwords, s.Databases[1].Wanted.Port = []string{"hash"}, 12000
		if err := o.Store(s, 1); err != nil {
			t.Fatal(err)
		}
	})
	if got := ask(t, m, "POST /v1/bdbs/1/backups", ""); !strings.Contains(got, "action_uid") { // a job that is under way changes no answer
		t.Fatal(got)
	}
	m.Set(t, func(s *state.State) {
		s.Databases[2] = &state.Database{ID: 2, Status: state.Active, Wanted: state.Wanted{Name: "bare"}}
	})
	if got := ask(t, m, "POST /v1/bdbs/2/actions/restore", `{}`); !strings.Contains(got, "has no backup location") {
		t.Errorf("without a place: %s", got)
	}
	m.refuse = errors.New("connection refused")
	if got := ask(t, m, "POST /v1/bdbs/1/actions/restore", `{}`); !strings.Contains(got, "s3://x: connection refused") {
		t.Errorf("while the place is away: %s", got)
	}
	m.refuse, m.stored = nil, `{"backups":[{"id":"orders-1-id-20261220","series":"orders-1-id","state":"missing"}]}`
	if got := ask(t, m, "POST /v1/bdbs/1/actions/restore", `{}`); !strings.Contains(got, "no good backup") {
		t.Errorf("without a good backup: %s", got)
	}
	for _, bad := range []string{"damaged", "unreadable"} {
		m.stored = `{"backups":[{"id":"orders-1-id-20261220","series":"orders-1-id","time":"2026-12-20T00:00:00Z","state":"good"},
			{"id":"orders-1-id-20261221","series":"orders-1-id","time":"2026-12-21T00:00:00Z","state":"` + bad + `","problem":"why"}]}`
		for _, body := range []string{`{}`, `{"backup":"orders-1-id-20261221"}`} {
			if got := ask(t, m, "POST /v1/bdbs/1/actions/restore", body); !strings.Contains(got, "orders-1-id-20261221 at s3://x is "+bad+" (why)") {
				t.Errorf("%s with a newest backup that is %s: %s", body, bad, got)
			}
		}
	}
	m.stored = `{"backups":[{"id":"orders-1-id-20261221","series":"orders-1-id","state":"good"},{"id":"orders-1-id-20261220","series":"orders-1-id","state":"missing"}]}`
	for _, one := range []struct{ body, want string }{
		{`{"time":"2026-12-21T14:03:20Z"}`, "has no log archive"},
		{`{"backup":"orders-1-id-20261219"}`, "orders-1-id-20261219 does not exist"},
		{`{"backup":"orders-1-id-20261220"}`, "orders-1-id-20261220 is missing"},
		{`{"backup":"../x"}`, "whose backup names begin with orders-1-id"},
		{`{"backup":"orders-1-id-/../x"}`, "whose backup names begin with orders-1-id"},
		{`{"replace":true,"name":"x"}`, "replace and name are mutually exclusive"},
		{`{"backup":"orders-1-id-20261221"}`, `"name":"orders-restored"`},
	} {
		if m.State().Databases[7] != nil {
			t.Errorf("there is a new database before %s", one.body)
		}
		if got := ask(t, m, "POST /v1/bdbs/1/actions/restore", one.body); !strings.Contains(got, one.want) {
			t.Errorf("%s: %s, want %s", one.body, got, one.want)
		}
	}
	d := m.State().Databases[7]
	if d == nil || len(d.Wanted.Passwords) != 1 || d.Wanted.Port != 0 {
		t.Fatalf("%+v", d)
	}
	if was, _ := step(t, m.Cluster, 7, all); was || Shown(m.State(), 7, nil)["import_status"] != "initializing" {
		t.Errorf("it begins before the database is there, or isn't shown: %v", Shown(m.State(), 7, nil))
	}
	m.Set(t, func(s *state.State) { s.Databases[7].Status = state.Active })
	if was, err := step(t, m.Cluster, 7, all); !was || err != nil {
		t.Fatalf("%t, %v", was, err)
	}
	if a := newest(m.State(), 7, actions.Import); a == nil || a.Job.Settings["of"] != "1" || a.Job.Settings["backup"] != "orders-1-id-20261221" || plan.RecordOf(m.State(), 7).Restore != nil {
		t.Errorf("%+v", a)
	}
}
