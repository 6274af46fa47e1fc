package logs

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/manager/access"
	"github.com/quorate/quorate/manager/cluster/clustertest"
	"github.com/quorate/quorate/manager/events"
	"github.com/quorate/quorate/manager/route"
	"github.com/quorate/quorate/manager/route/routetest"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/system"
)

// fake is a cluster whose servers have logs. That of machine 3 is away.
type fake struct {
	*clustertest.Cluster
	forgot int
}

func (f *fake) ServerLog(_ context.Context, _ *state.Database, at *state.Member, most int) (string, error) {
	if at.Machine == 3 {
		return "", errors.New("node 3 doesn't answer")
	}
	text := strings.Repeat("a line\n", 1000) + "the last\xff\n"
	return text[max(0, len(text)-most):], nil
}

func (f *fake) SlowCommands(_ context.Context, _ *state.Database, at *state.Member, _ int) ([]Slow, error) {
	if at.Machine == 3 {
		return nil, errors.New("node 3 doesn't answer")
	}
	at1 := time.Date(2030, 1, 2, 3, at.Machine, 0, 0, time.UTC)
	return []Slow{{Time: at1.Add(time.Hour), Duration: 20_000, Command: []string{"KEYS", "*"}, Client: "10.0.0.1:5", Machine: at.Machine}, {Time: at1, Duration: 30_000, Command: []string{"SORT", "a"}, Name: "billing", Machine: at.Machine}}, nil
}

func (f *fake) ForgetSlow(context.Context, *state.Database, *state.Member) error {
	f.forgot++
	return nil
}

func begin(t *testing.T) *fake {
	f := &fake{Cluster: clustertest.New(t, 3)}
	f.Set(t, func(s *state.State) {
		for id := 1; id <= 2; id++ {
			s.Databases[id] = &state.Database{ID: id, Wanted: state.Wanted{Name: fmt.Sprint("db-", id)}}
		}
		s.AddMember(s.Databases[1], 1)
		s.AddMember(s.Databases[1], 2)
		s.AddUser(&state.User{Email: "a@b.c"})
	})
	for i := range 6 {
		_, err := f.Change(t.Context(), "a@b.c", func(*state.State) ([]system.Event, error) {
			return []system.Event{{Type: events.DatabaseUpdated, Database: 1 + i%2, Machine: i, Text: fmt.Sprint(i)}}, nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	return f
}

func ask(t *testing.T, f *fake, role access.Management, request string) string {
	t.Helper()
	answer, err := routetest.Ask(t, Routes(f), f.State(), role, request, "")
	if err != nil {
		return err.Error()
	}
	return answer
}

// said returns the texts of events in an answer.
func said(answer string) string {
	var all []string
	for _, part := range strings.Split(answer, `"description":"`)[1:] {
		text, _, _ := strings.Cut(part, `"`)
		all = append(all, text)
	}
	return strings.Join(all, "")
}

// TestEvents: pages of the log, and the types that agents expect.
func TestEvents(t *testing.T) {
	f := begin(t)
	for request, want := range map[string]string{
		"GET /v1/logs":                              "012345",
		"GET /v1/logs?order=desc":                   "543210",
		"GET /v1/logs?order=desc&limit=2":           "54",
		"GET /v1/logs?order=desc&limit=2&offset=2":  "32",
		"GET /v1/logs?limit=2&offset=5":             "0",
		"GET /v1/logs?stime=2999-01-01T00:00:00Z":   "",
		"GET /v1/logs?etime=2000-01-01T00:00:00Z":   "",
		"GET /v1/logs?offset=100000000000000000000": "",
	} {
		if got := said(ask(t, f, access.DBMember, request)); got != want {
			t.Errorf("%s: %q, want %q", request, got, want)
		}
	}
	one := ask(t, f, access.DBMember, "GET /v1/logs?order=desc&limit=1")
	for _, part := range []string{`"bdb_uid":2`, `"bdb_name":"db-2"`, `"node_uid":"5"`, `"originator_uid":"1"`, `"originator_email":"a@b.c"`, `"severity":"INFO"`, `"type":"bdb_updated"`} {
		if !strings.Contains(one, part) {
			t.Errorf("no %s in %s", part, one)
		}
	}
	if got := ask(t, f, access.DBViewer, "GET /v1/logs"); !strings.Contains(got, "view_logged_events") {
		t.Error(got)
	}
	if got := ask(t, f, access.DBMember, "GET /v1/logs?limit=-1"); !strings.Contains(got, "limit") {
		t.Error(got)
	}
}

// TestOwnDatabases: what others do with theirs isn't there for who has a role for some.
func TestOwnDatabases(t *testing.T) {
	f := begin(t)
	r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "/v1/logs?order=desc&limit=2&offset=1", nil)
	if err != nil {
		t.Fatal(err)
	}
	all, err := handlers{f}.events(&route.Request{Request: r, State: f.State(), Who: &access.Principal{How: access.Password, Grants: []access.Grant{{Role: access.DBMember, Databases: []int{1}}}}})
	if err != nil || len(all.([]any)) != 2 || all.([]any)[0].(map[string]any)["description"] != "2" || all.([]any)[1].(map[string]any)["description"] != "0" {
		t.Errorf("%v %v", err, all)
	}
}

// TestSlow: the slow commands of all servers are one list, which can be searched and forgotten.
func TestSlow(t *testing.T) {
	f := begin(t)
	commands := func(query string) string {
		var all []string
		for _, part := range strings.Split(ask(t, f, access.DBMember, "GET /v1/bdbs/1/slowlog"+query), `"command":["`)[1:] {
			word, _, _ := strings.Cut(part, `"`)
			all = append(all, word+part[strings.Index(part, `"node_uid":"`)+12:][:1])
		}
		return strings.Join(all, " ")
	}
	for query, want := range map[string]string{"": "KEYS2 KEYS1 SORT2 SORT1", "?limit=1": "KEYS2", "?search=BILL": "SORT2 SORT1", "?search=10.0.0.1&node_uid=1": "KEYS1", "?search=none": ""} {
		if got := commands(query); got != want {
			t.Errorf("%s: %s, want %s", query, got, want)
		}
	}
	if got := ask(t, f, access.DBMember, "GET /v1/bdbs/1/slowlog?search=none"); !strings.Contains(got, `"commands":[]`) {
		t.Errorf("nothing is %s", got)
	}
	if got := ask(t, f, access.DBMember, "DELETE /v1/bdbs/1/slowlog"); got != "{}" || f.forgot != 2 {
		t.Errorf("%s, %d servers have forgotten theirs", got, f.forgot)
	}
	if all := f.Happened(t); !slices.Contains(all, events.SlowLogReset) {
		t.Error(all)
	}
	f.Set(t, func(s *state.State) { s.AddMember(s.Databases[1], 3) })
	if got := ask(t, f, access.DBMember, "GET /v1/bdbs/1/slowlog"); !strings.Contains(got, `"unanswered":{"3":"node 3 doesn't answer"}`) {
		t.Error(got)
	}
	if got := ask(t, f, access.ClusterViewer, "GET /v1/bdbs/1/slowlog"); !strings.Contains(got, "view_debugging_info") { // there are keys and values in it
		t.Error(got)
	}
}

// TestServers: the last lines of each server, as many as are wanted.
func TestServers(t *testing.T) {
	f := begin(t)
	if got, want := ask(t, f, access.DBMember, "GET /v1/bdbs/1/logs?lines=2&node_uid=1"), `[{"lines":["a line","the last?"],"node_uid":"1","server":"database-1-4"}]`; got != want {
		t.Errorf("%s, want %s", got, want)
	}
	f.Set(t, func(s *state.State) { s.AddMember(s.Databases[1], 3) })
	if got := ask(t, f, access.DBMember, "GET /v1/bdbs/1/logs"); strings.Count(got, "a line") != 198 || !strings.Contains(got, `"error":"node 3 doesn't answer"`) {
		t.Errorf("%.300s", got)
	}
	for _, query := range []string{"?lines=x", "?node_uid=9"} {
		if got := ask(t, f, access.DBMember, "GET /v1/bdbs/1/logs"+query); strings.HasPrefix(got, "[") {
			t.Errorf("%s: %s", query, got)
		}
	}
}
