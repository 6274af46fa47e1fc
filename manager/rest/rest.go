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
	m           *machine.Manager
	mux         *http.ServeMux
	all         *http.ServeMux          // see muxOf
	routes      map[string]*route.Route // by pattern; routes without a login have no Right
	audit       *audit.Log
	logThrottle throttle
	sessions    *session.Sessions
	logins      *sso.Logins
	// directory authenticates users who are not local to the cluster. It may be nil.
	directory access.Directory
	guests    *trust.Guests
}

// request is an authenticated and authorized request.
type request struct {
	*http.Request
	who   *access.Principal
	body  []byte
	s     *state.State // without the databases that are hidden from the caller
	asked *route.Request
}

func (r *request) number(name string) (int, error)    { return r.asked.Number(name) }
func (r *request) database() (*state.Database, error) { return r.asked.Database() }
func (r *request) dryRun() bool                       { return r.asked.Try }

var decode, decodeAll = route.Decode, route.DecodeAll

// survey returns the live status of the machines, and of the shards that the caller may see. The
// result may be cached for half a second, unless the request has Cache-Control: no-cache.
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
	return &API{a.rootHandler(), a}
}

func routes(m *machine.Manager) *api {
	a := &api{m: m, mux: http.NewServeMux(), all: http.NewServeMux(), routes: map[string]*route.Route{}}
	if m != nil {
		a.directory, a.sessions = &ldap.People{State: m.State}, &session.Sessions{Cluster: m.Operator()}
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

// features returns the routes that other packages define (see package route). Register a new
// feature's routes here.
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

// handle adds a route that requires a permission. The result of run is sent as JSON.
func (a *api) handle(pattern string, right access.Right, run func(*request) (any, error)) {
	a.add(&route.Route{Pattern: pattern, Right: right, Some: slices.Contains(multiDatabaseRoutes, pattern), Tries: slices.Contains(dryRunRoutes, pattern),
		AnyUser: strings.HasSuffix(pattern, " /v1/users/password"), Run: func(q *route.Request) (any, error) { return run(&request{q.Request, q.Who, q.Body, q.State, q}) }})
}

// add registers a route with authentication, auditing and ETag support.
func (a *api) add(t *route.Route) {
	a.routes[t.Pattern] = t
	a.muxOf(t.Pattern).HandleFunc(t.Pattern, a.logged(conditional(t, a.m.Latest)))
}

// open adds a route that needs no login.
func (a *api) open(pattern string, run http.HandlerFunc) {
	a.routes[pattern] = &route.Route{Pattern: pattern}
	a.mux.HandleFunc(pattern, run)
}

// logged returns a handler that authenticates the caller, runs the route, audits the request and
// writes the response.
func (a *api) logged(t *route.Route) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		entry := &audit.Request{Time: time.Now().UTC(), Method: r.Method, Path: r.URL.Path, Status: http.StatusOK}
		if r.Context().Value(owner{}) == nil {
			entry.From = addressOf(r.RemoteAddr)
		}
		v, err := a.answer(r.WithContext(context.WithValue(audit.With(r.Context(), entry), writerKey{}, w)), entry, t)
		if err != nil {
			status, said := explain(err)
			entry.Status, entry.Code, entry.Reason = status, said.Code, said.Description
		}
		a.auditRequest(entry)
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

// answer authenticates the caller and runs the route.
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

// owner is the context key that marks requests from the local socket.
type owner struct{}

// Owner wraps the API so that requests without credentials have administrator permissions. It must
// be reachable only by the system user who runs the manager.
func Owner(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), owner{}, true)))
	})
}

// refused is the body of an error response. Older clients read message, newer ones description.
type refused struct {
	Code        string `json:"error_code"`
	Description string `json:"description"`
	Message     string `json:"message"`
}

func refusal(code, text string) refused { return refused{code, text, text} }

func fail(w http.ResponseWriter, err error) {
	switch {
	case errors.Is(err, errBadCredentials), errors.Is(err, session.ErrEnded):
		w.Header().Set("WWW-Authenticate", `Basic realm="Quorate", charset="UTF-8"`)
	case errors.Is(err, trust.ErrBusy):
		w.Header().Set("Retry-After", "1")
	}
	status, said := explain(err)
	write(w, status, said)
}

// explain maps an error to an HTTP status and a response body.
func explain(err error) (status int, said refused) {
	var p *state.Problem
	var bad *route.Malformed
	switch {
	case errors.Is(err, errBadCredentials), errors.Is(err, session.ErrEnded):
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
	// Redis Enterprise returns 400 for the codes in this case and the next.
	case p.Code == "shard_is_slave" || p.Code == "failover_shards_different_bdb":
		return http.StatusBadRequest, said
	case slices.Contains([]string{"illegal_fields_combination", "invalid_dn_param", "invalid_name_param", "invalid_role_uids_param"}, p.Code):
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
		_, _ = w.Write(text.Text) // fails only if the client has disconnected
		return
	}
	b, err := json.Marshal(v)
	if err != nil {
		status, b = http.StatusInternalServerError, []byte(`{}`)
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_, _ = w.Write(append(b, '\n')) // fails only if the client has disconnected
}

// multiDatabaseRoutes act on databases that the path does not name. See route.Route.Some.
var multiDatabaseRoutes = []string{"POST /v1/shards/{uid}/actions/{action}", "POST /v1/shards/actions/{action}"}

// dryRunRoutes are the routes that support ?dry_run.
var dryRunRoutes = []string{"POST /v1/bdbs", "POST /v1/bdbs/adopt", "PUT /v1/bdbs/{uid}", "PUT /v1/bdbs/{uid}/passwords", "POST /v1/bdbs/{uid}/passwords",
	"DELETE /v1/bdbs/{uid}/passwords", "POST /v1/bootstrap/recover_cluster", "POST /v1/shards/{uid}/actions/{action}", "POST /v1/shards/actions/{action}",
	"POST /v1/users", "PUT /v1/users/{uid}", "POST /v1/bdbs/{uid}/users"}

// timestamp formats a time as Redis Enterprise does.
func timestamp(t time.Time) string { return t.UTC().Format("2006-01-02T15:04:05Z") }

// Serve calls serve, which must run server, and starts a graceful shutdown when ctx ends. It then
// waits up to 5 seconds for requests in flight.
func Serve(ctx context.Context, server *http.Server, serve func() error) error {
	server.BaseContext = func(net.Listener) context.Context { return context.WithValue(context.Background(), endingKey{}, ctx) }
	drained := make(chan struct{})
	stop := context.AfterFunc(ctx, func() {
		defer close(drained)
		late, cancel := context.WithTimeout(context.Background(), 5*time.Second)
		defer cancel()
		_ = server.Shutdown(late) // remaining connections end with the process
	})
	defer func() {
		if !stop() {
			<-drained
		}
	}()
	if err := serve(); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}

// hasWord reports whether a comma-separated list contains word.
func hasWord(list, word string) bool {
	for w := range strings.SplitSeq(list, ",") {
		if strings.TrimSpace(w) == word {
			return true
		}
	}
	return false
}
