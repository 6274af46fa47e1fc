package crdb

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/manager/access"
	"github.com/quorate/quorate/manager/cluster/clustertest"
	"github.com/quorate/quorate/manager/requests"
	"github.com/quorate/quorate/manager/route"
	"github.com/quorate/quorate/manager/route/routetest"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/system"
	"github.com/quorate/quorate/manager/trust"
)

const adminPassword = "of-the-administrator"

// fake is a cluster whose databases are at once as they are wanted.
type fake struct {
	*clustertest.Cluster
	t       *testing.T
	name    string
	all     map[string]*fake // by their addresses
	service *Service
	server  *httptest.Server
	born    state.Status      // what a new database is
	before  func(*order) bool // sees each order that comes, and reports whether it is answered
	regions string            // what its servers answer
	told    []string          // the commands that they have got
}

// world returns clusters with these names.
func world(t *testing.T, names ...string) (clusters []*fake) {
	all := map[string]*fake{}
	for _, name := range names {
		f := &fake{Cluster: clustertest.New(t, 1), t: t, name: name, all: all, born: state.Active, regions: `{"role":"active"}`}
		f.service = &Service{Cluster: f, Read: read, Defaults: state.Wanted{Sync: "always"}}
		authority, err := trust.NewAuthority(name, time.Now())
		must(t, err)
		f.Set(t, func(s *state.State) { s.Cluster.ID, s.Cluster.Authority = name, authority })
		certificate, key, err := trust.Machine(authority, &f.State().Cluster, f.State().Machines[1], time.Now())
		must(t, err)
		pair, err := tls.X509KeyPair([]byte(certificate), []byte(key))
		must(t, err)
		f.server = httptest.NewUnstartedServer(f)
		f.server.TLS, f.server.Config.ErrorLog = &tls.Config{Certificates: []tls.Certificate{pair}}, log.New(io.Discard, "", 0)
		f.server.StartTLS()
		t.Cleanup(f.server.Close)
		all[f.server.Listener.Addr().String()], clusters = f, append(clusters, f)
	}
	return clusters
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// read knows some fields of databases.
func read(text []byte, w *state.Wanted) error {
	in := struct {
		Name     *string `json:"name"`
		Size     *int64  `json:"memory_size"`
		TLS      string  `json:"tls_mode"`
		Password string  `json:"authentication_redis_pass"`
	}{Name: &w.Name, Size: &w.Size}
	err := route.DecodeAll(text, &in)
	if in.Password != "" {
		w.Passwords = []string{strings.Repeat("ab", 32)}
	}
	return err
}

// ServeHTTP answers other clusters, as package rest does.
func (f *fake) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, err := route.Read(r)
	guid, o := strings.Split(r.URL.Path, "/")[3], &order{}
	var v any
	switch _, password, _ := r.BasicAuth(); {
	case err != nil:
	case strings.HasSuffix(r.URL.Path, "/authorities"):
		v, err = f.service.Vouch(guid, body)
	case json.Unmarshal(body, o) != nil || f.before != nil && !f.before(o):
		panic(http.ErrAbortHandler)
	case strings.HasSuffix(r.URL.Path, "/order"):
		v, _, err = f.service.Obey(r.Context(), guid, body)
	case password == adminPassword:
		r.SetPathValue("guid", guid)
		v, err = f.service.handleUserOrder(&route.Request{Request: r, Who: access.Owner(1), Body: body})
	default:
		err = state.Invalid("unauthorized", "the password is wrong")
	}
	if p := new(state.Problem); errors.As(err, &p) {
		w.WriteHeader(http.StatusNotAcceptable)
		v = map[string]string{"error_code": p.Code, "description": p.Text}
	}
	_ = json.NewEncoder(w).Encode(v) // who has asked says what is missing
}

func (f *fake) Authorities(_ context.Context, address, _, password string) (string, error) {
	if f.all[address] == nil || password != adminPassword {
		return "", state.Invalid("access_denied", "the password is wrong")
	}
	return trust.Trusted(&f.all[address].State().Cluster), nil
}

func (f *fake) Reachable(d *state.Database) []*state.Member { return d.Members }

func (f *fake) Command(_ context.Context, _ *state.State, _ *state.Database, _ *state.Member, commands ...[]any) (replies []string, err error) {
	for _, words := range commands {
		f.told, replies = append(f.told, strings.TrimSpace(fmt.Sprintln(words...))), append(replies, f.regions)
	}
	return replies, nil
}

func (f *fake) edit(ctx context.Context, try bool, also []requests.Also, edit func(*state.State) (*state.Database, error)) (d *state.Database, err error) {
	_, err = f.Change(ctx, "", func(s *state.State) (_ []system.Event, err error) {
		if d, err = edit(s); err != nil || try {
			return nil, err
		}
		if len(also) > 0 {
			return also[0](s, d)
		}
		return []system.Event{}, nil
	})
	return d, err
}

func (f *fake) CreateDatabase(ctx context.Context, _ string, _ int, w state.Wanted, try bool, also ...requests.Also) (*state.Database, error) {
	return f.edit(ctx, try, also, func(s *state.State) (*state.Database, error) {
		s.Cluster.LastDatabase++
		d := &state.Database{ID: s.Cluster.LastDatabase, Status: f.born, Reason: "there is no disk", Wanted: w}
		d.Wanted.Port, s.Databases[d.ID] = state.FirstPort, d
		s.AddMember(d, 1)
		return d, nil
	})
}

func (f *fake) ChangeDatabase(ctx context.Context, _ string, id int, try bool, edit func(*state.Wanted) error, also ...requests.Also) (*state.Database, error) {
	return f.edit(ctx, try, also, func(s *state.State) (*state.Database, error) { return s.Databases[id], edit(&s.Databases[id].Wanted) })
}

func (f *fake) DeleteDatabase(ctx context.Context, _ string, id int) (*state.Database, error) {
	return f.edit(ctx, false, nil, func(s *state.State) (*state.Database, error) {
		delete(s.Databases, id)
		return nil, nil
	})
}

// asInstance returns how a request names the cluster.
func (f *fake) asInstance() string {
	return fmt.Sprintf(`{"cluster":{"name":%q,"url":%q,"credentials":{"username":"admin","password":%q}}}`, f.name, f.server.URL, adminPassword)
}

const guid = "00000000-0000-0000-0000-000000000001"

// creation returns a request for a database with these instances.
func creation(instances ...string) string {
	return `{"guid":"` + guid + `","name":"db","default_db_config":{"memory_size":10000000,"authentication_redis_pass":"of-clients"},"instances":[` + strings.Join(instances, ",") + `]}`
}

// ask sends a request, in which GUID stands for that of the database.
func (f *fake) ask(request, body string) (string, error) {
	return routetest.Ask(f.t, f.service.Routes(), f.State(), access.DBMember, strings.Replace(request, "GUID", guid, 1), body)
}

// does sends a request that makes a task, and has that end.
func (f *fake) does(request, body string, want ...string) {
	f.t.Helper()
	_, err := f.ask(request, body)
	must(f.t, err)
	f.ends(want...)
}

// ends takes the steps of the newest task, whose errors have to contain texts. Each is taken by another manager, and the one before has died
// after it has sent the same order.
func (f *fake) ends(want ...string) {
	f.t.Helper()
	all := tasksOf(f.State())
	t := all[len(all)-1]
	for ; !t.ended(); t = numbered(f.State(), t.Number) {
		_, _ = f.service.runStep(f.t.Context(), t, map[int]*peer{}) // nobody hears what came of it
		must(f.t, (&worker{Service: f.service}).step(f.t.Context(), f.State(), t.Number))
	}
	if len(t.Errors) != len(want) || (t.Status == failed) != (len(want) > 0) {
		f.t.Fatalf("%s: %+v, want %q", t.Status, t.Errors, want)
	}
	for i, e := range t.Errors {
		if !strings.Contains(e.Cluster+": "+e.Text, want[i]) {
			f.t.Errorf("%+v, want %q", e, want[i])
		}
	}
}

// sizes checks how large the databases of each cluster are.
func sizes(t *testing.T, clusters []*fake, want string) {
	t.Helper()
	all := make([][]int64, len(clusters))
	for i, f := range clusters {
		for _, id := range f.State().DatabaseIDs() {
			all[i] = append(all[i], f.State().Databases[id].Wanted.Size/1_000_000)
		}
	}
	if got := fmt.Sprint(all); got != want {
		t.Errorf("the clusters have %s, want %s", got, want)
	}
}
