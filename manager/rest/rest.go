// Package rest serves the manager's REST API, over HTTPS on port 9443. It uses the routes, fields
// and errors of Redis Enterprise where they exist, so that existing agents and scripts work. Any
// machine answers for the whole cluster.
//
// [Handler] authenticates each request, passes it to a route (see package route), and writes the
// response or error. [Owner] serves the same API without a login, for the local socket. This
// package defines the routes for databases, machines, shards, users and cluster setup. Features
// such as backups and alerts define theirs in their own packages.
//
// Clients often send back an object that they have read, so read-only fields are ignored. A null
// field counts as absent, because its zero value could remove a password or replicas. A request for
// an unsupported feature is rejected. ETag and If-Match protect against concurrent changes.
package rest

import (
	"context"
	"encoding/json"
	"errors"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/manager/access"
	"github.com/quorate/quorate/manager/alerts"
	"github.com/quorate/quorate/manager/audit"
	"github.com/quorate/quorate/manager/backups"
	"github.com/quorate/quorate/manager/cluster"
	"github.com/quorate/quorate/manager/console"
	"github.com/quorate/quorate/manager/data"
	"github.com/quorate/quorate/manager/figures"
	"github.com/quorate/quorate/manager/ldap"
	"github.com/quorate/quorate/manager/logins"
	"github.com/quorate/quorate/manager/logs"
	"github.com/quorate/quorate/manager/machine"
	"github.com/quorate/quorate/manager/news"
	"github.com/quorate/quorate/manager/regions"
	"github.com/quorate/quorate/manager/route"
	"github.com/quorate/quorate/manager/session"
	"github.com/quorate/quorate/manager/sso"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/survey"
	"github.com/quorate/quorate/manager/trial"
	"github.com/quorate/quorate/manager/trust"
	"github.com/quorate/quorate/manager/users"
)

// api answers requests for a manager.
type api struct {
	m        *machine.Manager
	mux      *http.ServeMux
	all      *http.ServeMux          // see muxOf
	routes   map[string]*route.Route // by their patterns; those that need no login have no right
	audit    *audit.Log
	told     refusals
	sessions *session.Sessions
	logins   *sso.Logins
	// outside knows people who are no users of the cluster; nil: there are none.
	outside access.Directory
	guests  *trust.Guests
}

// request is one with a user who may make it.
type request struct {
	*http.Request
	who   *access.Principal
	body  []byte
	s     *state.State // as far as it exists for him
	asked *route.Request
}

func (r *request) number(name string) (int, error)    { return r.asked.Number(name) }
func (r *request) database() (*state.Database, error) { return r.asked.Database() }
func (r *request) try() bool                          { return r.asked.Try }

var decode, decodeAll = route.Decode, route.DecodeAll

// survey returns how the machines are. The answer can be that of another request half a second ago, unless this one's header says "no-cache".
func (a *api) survey(r *request) *survey.Survey {
	ask := a.m.Survey
	if r.Header.Get("Cache-Control") == "no-cache" {
		ask = a.m.SurveyNow
	}
	now := ask(r.Context())
	if r.who.SeesAll() {
		return now
	}
	seen := *now
	seen.Shards = slices.DeleteFunc(slices.Clone(now.Shards), func(one survey.Shard) bool { return r.s.Databases[one.Database] == nil })
	return &seen
}

// Handler returns the API of a manager.
func Handler(m *machine.Manager) *API {
	a := routes(m)
	return &API{a.door(), a}
}

func routes(m *machine.Manager) *api {
	a := &api{m: m, mux: http.NewServeMux(), all: http.NewServeMux(), routes: map[string]*route.Route{}}
	if m != nil {
		a.outside, a.sessions = &ldap.People{State: m.State}, &session.Sessions{Cluster: m.Operator()}
		a.guests = trust.NewGuests(a.guestLocked)
		a.logins = &sso.Logins{State: m.State}
		a.audit = m.Audit()
	}
	a.bootstrap()
	a.recover()
	a.authority()
	a.databases()
	a.otherClusters()
	a.machines()
	a.moving()
	a.session()
	a.signOn()
	a.users()
	a.password()
	a.accounts()
	a.actions()
	a.health()
	a.news()
	for _, t := range features(m) {
		a.add(t)
	}
	return a
}

// features returns the routes of packages that bring their own: see package route. A feature that has some adds them here.
func features(m *machine.Manager) []*route.Route {
	return slices.Concat(
		users.Routes(m.Operator()),
		ldap.Routes(m.Operator()),
		figures.Routes(m.Figures, m.Placed),
		policy(m.Operator()),
		sso.Routes(m.Operator()),
		alerts.Routes(m.Operator(), m),
		logs.Routes(m.Operator()),
		regions.Routes(m.Operator()),
		crdbs(m).Routes(),
		console.Routes(),
		trial.Routes(m.Operator()),
		data.Routes(m.Operator()),
		logins.Routes(m.Operator()),
		backups.Routes(m.Operator()),
	)
}

// handle adds a route for those who have a right. run returns what is answered as JSON.
func (a *api) handle(pattern string, right access.Right, run func(*request) (any, error)) {
	a.add(&route.Route{Pattern: pattern, Right: right, Some: slices.Contains(ofSome, pattern), Tries: slices.Contains(canTry, pattern),
		AnyUser: strings.HasSuffix(pattern, " /v1/users/password"), Run: func(q *route.Request) (any, error) { return run(&request{q.Request, q.Who, q.Body, q.State, q}) }})
}

// add adds a route of a feature.
func (a *api) add(t *route.Route) {
	a.routes[t.Pattern] = t
	a.muxOf(t.Pattern).HandleFunc(t.Pattern, a.logged(conditional(t, a.m.Latest)))
}

// open adds a route for everybody.
func (a *api) open(pattern string, run http.HandlerFunc) {
	a.routes[pattern] = &route.Route{Pattern: pattern}
	a.mux.HandleFunc(pattern, run)
}

// logged answers requests of users, and writes down what they change.
func (a *api) logged(t *route.Route) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		entry := &audit.Request{Time: time.Now().UTC(), Method: r.Method, Path: r.URL.Path, Status: http.StatusOK}
		if r.Context().Value(owner{}) == nil {
			entry.From = addressOf(r.RemoteAddr)
		}
		v, err := a.answer(r.WithContext(context.WithValue(audit.With(r.Context(), entry), answering{}, w)), entry, t)
		if err != nil {
			status, said := explain(err)
			entry.Status, entry.Code, entry.Reason = status, said.Code, said.Description
		}
		a.note(entry)
		if err != nil {
			fail(w, err)
			return
		}
		if t, ok := v.(tagged); ok {
			v = t.body
			w.Header().Set("ETag", `"`+t.etag+`"`)
		}
		if stream, ok := v.(news.Stream); ok {
			stream(w, r)
			return
		}
		write(w, http.StatusOK, v)
	}
}

// answer finds out who has sent a request, and has its route answer it.
func (a *api) answer(r *http.Request, entry *audit.Request, t *route.Route) (any, error) {
	if r.Context().Value(owner{}) == nil {
		a.m.Freshen(r.Context())
	}
	s := a.m.State()
	if s == nil {
		return nil, &state.Problem{Code: "node_not_in_cluster", Text: "this machine is not in a cluster: create or join one first", Busy: true}
	}
	who, err := a.login(s, r)
	if err != nil {
		return nil, err
	}
	entry.Who = who.Name
	return t.Answer(r, who, a.m.WithLocalAlerts(s))
}

// owner marks requests of who runs the manager.
type owner struct{}

// Owner is the API for who runs the manager: he may do what administrators may, without being one. Only he may reach it.
func Owner(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), owner{}, true)))
	})
}

// refused is how errors are answered. Older clients look for message, newer ones for description.
type refused struct {
	Code        string `json:"error_code"`
	Description string `json:"description"`
	Message     string `json:"message"`
}

func refusal(code, text string) refused { return refused{code, text, text} }

func fail(w http.ResponseWriter, err error) {
	switch {
	case errors.Is(err, errStranger), errors.Is(err, session.ErrEnded):
		w.Header().Set("WWW-Authenticate", `Basic realm="Quorate", charset="UTF-8"`)
	case errors.Is(err, trust.ErrBusy):
		w.Header().Set("Retry-After", "1")
	}
	status, said := explain(err)
	write(w, status, said)
}

// explain returns how an error is answered.
func explain(err error) (status int, said refused) {
	var p *state.Problem
	var bad *route.Malformed
	switch {
	case errors.Is(err, errStranger), errors.Is(err, session.ErrEnded):
		return http.StatusUnauthorized, refusal("unauthorized", err.Error())
	case errors.Is(err, trust.ErrBusy):
		return http.StatusTooManyRequests, refusal("too_many_logins", err.Error())
	case errors.Is(err, session.ErrElsewhere):
		return http.StatusForbidden, refusal("cross_origin", err.Error())
	case errors.Is(err, route.ErrTooLarge):
		return http.StatusRequestEntityTooLarge, refusal("request_too_large", err.Error())
	case errors.As(err, &bad):
		return http.StatusBadRequest, refusal("bad_request", err.Error())
	case !errors.As(err, &p):
		return http.StatusInternalServerError, refusal("internal_error", err.Error())
	}
	said = refusal(p.Code, p.Text)
	switch {
	case p.Missing:
		return http.StatusNotFound, said
	case p.Code == cluster.ErrStale.Code:
		return http.StatusPreconditionFailed, said
	case p.Code == "unauthorized_action" || p.Code == "password_expired":
		return http.StatusForbidden, said
	case p.Code == "shard_is_slave" || p.Code == "failover_shards_different_bdb": // as Redis Enterprise has it
		return http.StatusBadRequest, said
	case slices.Contains([]string{"illegal_fields_combination", "invalid_dn_param", "invalid_name_param", "invalid_role_uids_param"}, p.Code): // as there
		return http.StatusBadRequest, said
	case p.Code == "no_quorum" || p.Code == "node_not_in_cluster" || p.Code == "directory_unavailable":
		return http.StatusServiceUnavailable, said
	case p.Busy:
		return http.StatusConflict, said
	}
	return http.StatusNotAcceptable, said
}

func write(w http.ResponseWriter, status int, v any) {
	w.Header().Set("Cache-Control", "no-store")
	if text, is := v.(*route.Text); is {
		w.Header().Set("Content-Type", text.Type)
		w.WriteHeader(status)
		_, _ = w.Write(text.Text) // who has asked is gone
		return
	}
	b, err := json.Marshal(v)
	if err != nil {
		status, b = http.StatusInternalServerError, []byte(`{}`)
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_, _ = w.Write(append(b, '\n')) // who has asked is gone
}

// ofSome are the routes about databases that their path doesn't name.
var ofSome = []string{"POST /v1/shards/{uid}/actions/{action}", "POST /v1/shards/actions/{action}"}

// canTry are the routes that only say whether they would succeed if the request has dry_run.
var canTry = []string{"POST /v1/bdbs", "POST /v1/bdbs/adopt", "PUT /v1/bdbs/{uid}", "PUT /v1/bdbs/{uid}/passwords", "POST /v1/bdbs/{uid}/passwords",
	"DELETE /v1/bdbs/{uid}/passwords", "POST /v1/bootstrap/recover_cluster", "POST /v1/shards/{uid}/actions/{action}", "POST /v1/shards/actions/{action}",
	"POST /v1/users", "PUT /v1/users/{uid}", "POST /v1/bdbs/{uid}/users"}

// stamp writes a time as Redis Enterprise does.
func stamp(t time.Time) string { return t.UTC().Format("2006-01-02T15:04:05Z") }

// Serve answers requests on a listener with TLS until ctx ends.
func Serve(ctx context.Context, server *http.Server, serve func() error) error {
	server.BaseContext = func(net.Listener) context.Context { return context.WithValue(context.Background(), endingKey{}, ctx) }
	stop := context.AfterFunc(ctx, func() {
		late, cancel := context.WithTimeout(context.Background(), 5*time.Second)
		defer cancel()
		_ = server.Shutdown(late) // then the rest is cut off
	})
	defer stop()
	if err := serve(); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}

// hasWord reports whether a list of words separated by commas has one.
func hasWord(list, word string) bool {
	for w := range strings.SplitSeq(list, ",") {
		if strings.TrimSpace(w) == word {
			return true
		}
	}
	return false
}
