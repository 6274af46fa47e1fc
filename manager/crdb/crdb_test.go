package crdb

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorate/quorate/manager/access"
	"github.com/quorate/quorate/manager/control"
	"github.com/quorate/quorate/manager/route"
	"github.com/quorate/quorate/manager/state"
)

func created(t *testing.T) (all []*fake, eu, us, ap *fake) {
	all = world(t, "eu", "us", "ap")
	all[0].does("POST /v1/crdbs", creation(all[0].asInstance(), all[1].asInstance()))
	return all, all[0], all[1], all[2]
}

// TestLife: any cluster changes all instances, and what one has set by itself stays until an update is forced.
func TestLife(t *testing.T) {
	all, eu, us, ap := created(t)
	us.does("POST /v1/crdbs/GUID/updates", `{"add_instances":[`+ap.asInstance()+`]}`)
	ap.does("PATCH /v1/crdbs/GUID", `{"default_db_config":{"memory_size":20000000},"instances":[{"id":2,"db_config":{"memory_size":30000000}}]}`)
	sizes(t, all, "[[20] [30] [20]]")
	eu.Set(t, func(s *state.State) { s.Databases[1].Wanted.Size = 40_000_000 })
	shown, err := us.ask("GET /v1/crdbs/GUID", "")
	must(t, err)
	us.does("PATCH /v1/crdbs/GUID", shown)
	sizes(t, all, "[[40] [30] [20]]")
	us.does("POST /v1/crdbs/GUID/updates", `{"force_update":true}`)
	sizes(t, all, "[[20] [30] [20]]")
	eu.does("POST /v1/crdbs/GUID/updates", `{"remove_instances":[1]}`)
	sizes(t, all, "[[] [30] [20]]")
	ap.does("DELETE /v1/crdbs/GUID", "")
	sizes(t, all, "[[] [] []]")

	must(t, ap.service.forget(t.Context(), nil, 0))
	if now, later := obsolete(ap.State(), time.Now()), obsolete(ap.State(), time.Now().Add(2*keptFor)); len(now) > 0 || len(later) != len(ap.State().Others) {
		t.Errorf("now %v go, and later only %v", now, later)
	}
}

// TestFailedCreation: nothing is left, or the task says where.
func TestFailedCreation(t *testing.T) {
	all := world(t, "eu", "us", "ap")
	eu, us, ap := all[0], all[1], all[2]
	everywhere := creation(eu.asInstance(), us.asInstance(), ap.asInstance())
	_, err := eu.ask("POST /v1/crdbs?dry_run", everywhere)
	must(t, err)
	eu.does("POST /v1/crdbs", creation(us.asInstance(), ap.asInstance()), "send it to a participating cluster")
	eu.does("POST /v1/crdbs", creation(eu.asInstance(), strings.Replace(us.asInstance(), adminPassword, "wrong", 1)), "us: the password is wrong")
	ap.born = state.Failed
	eu.does("POST /v1/crdbs", everywhere, "ap: there is no disk")
	sizes(t, all, "[[] [] []]")

	us.before = func(o *order) bool { return o.Do != doDelete }
	eu.does("POST /v1/crdbs", everywhere, "ap: there is no disk", `"crdb purge-instance --crdb-guid `+guid+` --instance-id 2" in that cluster`)
	sizes(t, all, "[[] [10] []]")
	us.does("PUT /v1/crdbs/GUID/purge", `{"instances":[2]}`)
	eu.does("POST /v1/crdbs", creation(eu.asInstance(), us.asInstance()))
	eu.does("POST /v1/crdbs/GUID/updates", `{"add_instances":[`+ap.asInstance()+`]}`, "ap: there is no disk")
	sizes(t, all, "[[10] [10] []]")
}

// TestClusterAway: without one cluster nothing changes, until it is removed by force. Then it can't order the others any more.
func TestClusterAway(t *testing.T) {
	all, eu, us, _ := created(t)
	eu.before = func(*order) bool { return false }
	const hint = `Nothing was changed. If the instance is permanently lost, run "crdb remove-instance --instance-id 1 --force"`
	us.does("PATCH /v1/crdbs/GUID", `{"default_db_config":{"memory_size":20000000}}`, hint)
	us.does("DELETE /v1/crdbs/GUID", "", hint)
	us.does("POST /v1/crdbs/GUID/updates", `{"remove_instances":[1]}`, hint)
	if report, err := us.ask("GET /v1/crdbs/GUID/health_report", ""); strings.Count(report, "is not responding") != 1 || strings.Count(report, `"connection_error":null`) != 1 {
		t.Errorf("%s, %v", report, err)
	}
	us.does("POST /v1/crdbs/GUID/updates", `{"remove_instances":[1],"force_remove":true}`)
	eu.before = nil
	eu.does("DELETE /v1/crdbs/GUID", "", "instance 1 was removed")
	us.does("POST /v1/crdbs/GUID/updates", `{"add_instances":[`+eu.asInstance()+`]}`, "purge it first")
	sizes(t, all, "[[10] [10] []]")
}

// TestHomesStay: after an instance has come or gone, all regions write the keys that all wrote before, and no others.
func TestHomesStay(t *testing.T) {
	for homes, want := range map[string]string{
		`{"pattern":"lock:*","region":"eu"},{"pattern":"*","region":"ALL"}`:  "[* ALL]",
		`{"pattern":"cache:*","region":"ALL"},{"pattern":"*","region":"eu"}`: "[cache:* ALL]",
		`{"pattern":"*","region":"eu"}`:                                      "[]",
	} {
		all, eu, us, ap := created(t)
		for _, f := range all {
			f.told, f.regions = nil, `{"role":"active","home":"eu","homes":[`+homes+`]}`
		}
		if want != "[* ALL]" {
			ap.regions = strings.Replace(ap.regions, "active", "copy", 1)
		}
		eu.does("POST /v1/crdbs/GUID/updates", `{"add_instances":[`+ap.asInstance()+`]}`)
		eu.regions = "null" // its servers don't say it at first
		us.before = func(*order) bool {
			eu.regions = us.regions
			return true
		}
		eu.does("POST /v1/crdbs/GUID/updates", `{"remove_instances":[2]}`)
		var opened []string
		for _, command := range eu.told {
			if words, is := strings.CutPrefix(command, "REGIONS HOME "); is && strings.HasSuffix(words, " ALL") {
				opened = append(opened, words)
			}
		}
		if got := fmt.Sprint(slices.Compact(opened)); got != want {
			t.Errorf("with %s it has ordered %s, want %s", homes, got, want)
		}
	}
}

// TestTwoChanges: of two at the same time one counts, and a cluster that has missed one gets it with the next.
func TestTwoChanges(t *testing.T) {
	all, eu, us, _ := created(t)
	_, err := us.ask("PATCH /v1/crdbs/GUID", `{"default_db_config":{"memory_size":30000000}}`)
	must(t, err)
	if _, err := us.ask("PUT /v1/crdbs/GUID/flush", ""); err == nil || !strings.Contains(err.Error(), "is running on this database") {
		t.Errorf("a second task: %v", err)
	}
	us.before = func(o *order) bool { return o.Do != doStore }
	eu.does("PATCH /v1/crdbs/GUID", `{"default_db_config":{"memory_size":20000000}}`, "may still have the previous configuration")
	us.ends("eu: another change has already applied configuration version 2")
	sizes(t, all, "[[20] [10] []]")
	us.before = nil
	eu.does("PATCH /v1/crdbs/GUID", `{}`)
	sizes(t, all, "[[20] [20] []]")
}

// TestSecrets: no answer or event has one, no cluster keeps a password, and a role for another database sees nothing.
func TestSecrets(t *testing.T) {
	all := world(t, "eu", "us")
	eu := all[0]
	said, err := eu.ask("POST /v1/crdbs", creation(eu.asInstance(), all[1].asInstance()))
	must(t, err)
	must(t, (&worker{Service: eu.service}).step(t.Context(), eu.State(), 1))
	running, err := eu.ask("GET /v1/crdb_tasks", "")
	must(t, err)
	eu.ends()
	said += running
	for _, f := range all {
		for _, path := range []string{"crdbs", "crdbs/GUID", "crdbs/GUID/health_report", "crdb_tasks"} {
			answer, err := f.ask("GET /v1/"+path, "")
			must(t, err)
			said += answer
		}
		happened, err := f.Events(t.Context(), 100, time.Time{}, time.Now())
		must(t, err)
		said += fmt.Sprint(happened)
		if kept, _ := json.Marshal(f.State()); strings.Contains(string(kept), adminPassword) || strings.Contains(string(kept), "of-clients") {
			t.Errorf("%s keeps a password", f.name)
		}
	}
	r := recordOf(eu.State(), guid)
	for _, secret := range []string{adminPassword, "of-clients", "abababab", r.Key, r.Secret} {
		if strings.Contains(said, secret) {
			t.Errorf("%s is in %s", secret, said)
		}
	}
	who := &access.Principal{How: access.Password, Grants: []access.Grant{{Role: access.DBViewer, Databases: []int{7}}}}
	q := &route.Request{Who: who, State: eu.State().Only(who.Sees)}
	if databases, _ := list(q); len(databases.([]any))+len(visibleTasks(q)) > 0 {
		t.Errorf("he sees %v and %v", databases, visibleTasks(q))
	}
}

// TestWrongServer: who can't prove to be the cluster of an instance gets no order, and none is sent on.
func TestWrongServer(t *testing.T) {
	_, eu, _, _ := created(t)
	var orders atomic.Int32
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.Path == "/moved":
			http.Redirect(w, r, "/order", http.StatusTemporaryRedirect)
		case strings.HasSuffix(r.URL.Path, "/authorities"):
			fmt.Fprint(w, `{"authorities":"its own","signature":"AAAA"}`)
		default:
			orders.Add(1)
		}
	}))
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.StartTLS()
	defer server.Close()
	eu.does("PATCH /v1/crdbs/GUID", `{"instances":[{"id":2,"cluster":{"url":"`+server.URL+`"}}]}`, "could not prove that it has instance 2")
	eu.does("POST /v1/crdbs/GUID/updates", `{"add_instances":[{"cluster":{"name":"ap","url":"`+server.URL+`","credentials":{"username":"a","password":"b"}}}]}`, "ap: the password")
	err := (&peer{address: server.Listener.Addr().String()}).post(t.Context(), nil, "/moved", nil, nil)
	if err == nil || !strings.Contains(err.Error(), "returned status 307") || orders.Load() > 0 {
		t.Errorf("%d orders have come, and after a redirection: %v", orders.Load(), err)
	}
}

// TestKey: an order needs it, and it makes no database.
func TestKey(t *testing.T) {
	all, eu, us, _ := created(t)
	d := recordOf(eu.State(), guid).description
	wrong := d
	wrong.Key = ""
	for want, o := range map[string]order{"has no instance": {Do: doDelete, CRDB: &wrong}, "requires the credentials of a user": {Do: doCreate, CRDB: &d}, "is not for the database": {Do: doDelete}, "does not support the operation": {Do: "x", CRDB: &d}} {
		o.From, o.To = 1, 2
		body, _ := json.Marshal(o)
		if _, _, err := us.service.Obey(t.Context(), guid, body); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %q", err, want)
		}
	}
	sizes(t, all, "[[10] [10] []]")
}

// TestRepeats: what may pass is tried again for a while, and a refusal never.
func TestRepeats(t *testing.T) {
	w := &worker{retryTimeout: time.Minute, stallTimeout: time.Hour}
	for _, c := range []struct {
		err  error
		ago  time.Duration
		want bool
	}{
		{errors.New("no answer"), 0, true}, {errors.New("no answer"), 2 * time.Minute, false}, {state.Invalid("unauthorized", ""), 0, false},
		{&state.Problem{Code: "no_quorum", Busy: true}, 0, true}, {control.Later(""), 2 * time.Minute, true}, {control.Later(""), 2 * time.Hour, false},
	} {
		if since := time.Now().Add(-c.ago); w.shouldRetry(&attempts{failing: since, moved: since}, nil, c.err) != c.want {
			t.Errorf("%#v after %s: want %v", c.err, c.ago, c.want)
		}
	}
}

// TestBadRequests: each is refused at once, without a password in the reason.
func TestBadRequests(t *testing.T) {
	_, eu, us, ap := created(t)
	other := func(was, is string) string {
		return `{"add_instances":[` + strings.Replace(ap.asInstance(), was, is, 1) + `]}`
	}
	const post, patch, updates = "POST /v1/crdbs", "PATCH /v1/crdbs/GUID", "POST /v1/crdbs/GUID/updates"
	for _, c := range [][3]string{
		{post, ``, "empty"}, {post, `{"nonsense":1}`, "nonsense"}, {post, `{"name":"a","instances":[` + eu.asInstance() + `]}`, "at least two instances"},
		{post, creation(eu.asInstance(), us.asInstance()), "already"}, {post, `{"instances":[` + eu.asInstance() + `,` + us.asInstance() + `]}`, "name: a name is required"},
		{post, strings.Replace(creation(eu.asInstance(), us.asInstance()), guid, "../x", 1), "UUID"},
		{patch, `{"causal_consistency":true}`, "causal_consistency is not supported"}, {patch, `{"modules":[{}]}`, "modules are not supported"}, {patch, `{"guid":"x"}`, "guid: cannot be changed"},
		{patch, `{"default_db_config":{"memory_size":1}}`, "too small"}, {patch, `{"default_db_config":{"region":"x"}}`, "region cannot be set"},
		{patch, `{"default_db_config":{"tls_key":"x"}}`, "tls_key cannot be set"}, {patch, `{"instances":[{"id":3}]}`, "no instance has the id 3"},
		{patch, `{"instances":[{"id":1,"db_config":{"tls_mode":"enabled"}}]}`, "or none"}, {patch, `{"instances":[{"id":1,"compression":7}]}`, "between 0 and 6"},
		{patch, `{"default_db_config":{"name":"` + strings.Repeat("a", maxDescriptionBytes) + `"}}`, "configuration exceeds"},
		{updates, `{"remove_instances":[1,2]}`, "cannot remove the last instance"}, {updates, `{"remove_instances":[2,2]}`, "no instance"},
		{updates, `{"remove_instances":[2],"add_instances":[` + ap.asInstance() + `]}`, "separate requests"}, {updates, `{"add_instances":[{}]}`, "requires name"},
		{updates, other(`"ap"`, `"us"`), "only one"}, {updates, other(`"ap"`, `"a\nb"`), "letters"}, {updates, other("https://", "ftp://"), "form https"},
		{updates, other("https://", "https://a:"+adminPassword+"@"), "form https"}, {updates, other(`"admin"`, `""`), "require a username"},
		{updates, other(`"name"`, `"certificate_auth":{},"name"`), "use credentials"}, {updates, other(`"name"`, `"replication_endpoint":"a:1","name"`), "replication_endpoint and replication_tls_sni are not supported"},
		{"PUT /v1/crdbs/GUID/purge", `{"instances":[2]}`, "only its own"}, {"GET /v1/crdbs/x", "", "no instance"}, {"GET /v1/crdb_tasks/x", "", `task "x" does not exist`},
	} {
		if _, err := eu.ask(c[0], c[1]); err == nil || !strings.Contains(err.Error(), c[2]) || strings.Contains(err.Error(), adminPassword) {
			t.Errorf("%s %.200s: %v, want %q", c[0], c[1], err, c[2])
		}
	}
}

// TestTimeoutsRestartWithTerm checks that a manager that leads again drops its old retry timers.
func TestTimeoutsRestartWithTerm(t *testing.T) {
	eu := world(t, "eu")[0]
	w, job := &worker{Service: eu.service, retryTimeout: time.Minute}, &task{ID: "a"}
	w.attemptsAt(job).failing = time.Now().Add(-time.Hour)
	if w.shouldRetry(w.attemptsAt(job), nil, io.EOF) {
		t.Error("the timeout does not expire within a term")
	}
	eu.Set(t, func(s *state.State) { s.Term += 2 })
	if !w.shouldRetry(w.attemptsAt(job), nil, io.EOF) {
		t.Error("the first failure in a new term is final")
	}
}
