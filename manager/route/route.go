// Package route defines API routes. A [Route] combines a request pattern, the required permission
// and a handler.
//
// Authorization happens here, in one place. Package rest authenticates the caller and writes the
// response, so a feature can declare and test its routes without importing the HTTP server.
package route

import (
	"fmt"
	"net/http"
	"strconv"
	"strings"

	"github.com/quorate/quorate/manager/access"
	"github.com/quorate/quorate/manager/state"
)

// Route is an API endpoint with the permission (Right) that it requires.
type Route struct {
	// Pattern is an http.ServeMux pattern, such as "GET /v1/roles/{uid}". Under /v1/bdbs/, {uid}
	// names a database, and a role for that database is sufficient.
	Pattern string
	Right   access.Right
	// Some marks a route that acts on databases that the path does not name. A role for any
	// database admits the request, so Run must check each database with Principal.MayWith.
	Some bool
	// Tries marks a route that supports ?dry_run. Run must change nothing if Request.Try is set.
	Tries bool
	// AnyUser opens the route to every user of the cluster, including those without a management role.
	AnyUser bool
	// Run returns a value to send as JSON, or a *Text. An error of type *state.Problem supplies the
	// response's error code.
	Run func(*Request) (any, error)
}

// Text is a response that is not JSON.
type Text struct {
	Type string // its media type
	Text []byte
}

// Request is an authenticated and authorized request.
type Request struct {
	*http.Request
	Who   *access.Principal
	Body  []byte
	State *state.State // without the databases that are hidden from the caller
	Try   bool         // dry run: validate, but change nothing
}

// Answer authorizes a request, reads its body and calls Run.
func (t *Route) Answer(r *http.Request, who *access.Principal, s *state.State) (any, error) {
	if err := t.Permitted(who, r.PathValue("uid")); err != nil {
		return nil, err
	}
	body, err := Read(r)
	if err != nil {
		return nil, err
	}
	if !who.SeesAll() {
		s = s.Only(who.Sees)
	}
	try := isDryRun(r)
	if r.Method != http.MethodGet && try && !t.Tries {
		return nil, state.Invalid("invalid_param", "dry_run is not supported for %s %s; nothing was changed", r.Method, r.URL.Path)
	}
	return t.Run(&Request{Request: r, Who: who, Body: body, State: s, Try: try})
}

// Database returns the database that the path names. It uses this machine's state, which may lack a
// database that was just created through another machine. A state change would find it.
func (r *Request) Database() (*state.Database, error) {
	id, err := r.Number("uid")
	if err != nil {
		return nil, err
	}
	if d := r.State.Databases[id]; d != nil && id != state.System {
		return d, nil
	}
	return nil, noDatabase(id)
}

func noDatabase(id int) error {
	return &state.Problem{Code: "db_not_found", Text: fmt.Sprintf("database %d does not exist", id), Missing: true}
}

// Decode parses the JSON body and rejects unknown fields.
func (r *Request) Decode(v any) error { return DecodeAll(r.Body, v) }

// Permitted returns an error if the caller may not use the route. A role that is limited to certain
// databases is sufficient if the path names one of them, for viewing, for the caller's own account,
// or if Some is set. Hidden databases are reported as nonexistent.
func (t *Route) Permitted(who *access.Principal, uid string) error {
	right := t.Right
	if who.Expired && right != access.OwnAccount {
		return &state.Problem{Code: "password_expired", Text: "the password has expired: change it with PUT /v1/users/password"}
	}
	id, err := strconv.Atoi(uid)
	named := strings.Contains(t.Pattern, "/v1/bdbs/") && strings.Contains(t.Pattern, "{uid}") && err == nil // also /v1/bdbs/alerts/{uid}
	may := who.MayEverywhere(right)
	switch {
	case named:
		may = who.MayWith(right, id)
		if !may && !who.SeesAll() && !who.Sees(id) && who.May(access.ViewDatabases) {
			return noDatabase(id)
		}
	case t.Some || right.Looks() || right == access.OwnAccount:
		may = who.May(right)
	}
	if may || t.AnyUser && who.User != 0 {
		return nil
	}
	text := fmt.Sprintf("this request requires the permission %s, which %s does not have", right, who.Name)
	switch {
	case who.May(right):
		text += " for the whole cluster"
	case !who.May(access.OwnAccount):
		text = fmt.Sprintf("the roles of %s grant only data access, not cluster management: ask an administrator for another role", who.Name)
	}
	return &state.Problem{Code: "unauthorized_action", Text: text}
}

// Number parses a path parameter as a positive ID.
func (r *Request) Number(name string) (int, error) {
	n, err := strconv.Atoi(r.PathValue(name))
	if err != nil || n < 1 {
		return 0, &state.Problem{Code: "not_found", Text: fmt.Sprintf("%.40q is not a valid ID", r.PathValue(name)), Missing: true}
	}
	return n, nil
}

// isDryRun reports whether a request has the dry_run parameter with any value but false.
func isDryRun(r *http.Request) bool {
	values, given := r.URL.Query()["dry_run"]
	enabled, err := strconv.ParseBool(strings.Join(values, ""))
	return given && (err != nil || enabled) // ?dry_run needs no value
}
