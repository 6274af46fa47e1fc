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

// Route answers one kind of request.
type Route struct {
	// Pattern is what http.ServeMux takes, such as "GET /v1/roles/{uid}". With {uid} behind /v1/bdbs/ it is about a database, and a role for that is enough.
	Pattern string
	Right   access.Right
	// Some: it is about databases that the path doesn't name. A role for some is enough to ask, and Run refuses the others (Principal.MayWith).
	Some bool
	// Tries: it knows ?dry_run (Request.Try), and changes nothing then.
	Tries bool
	// AnyUser opens the route to every user of the cluster, including those without a management role.
	AnyUser bool
	// Run returns what is answered as JSON, or a *Text. An error that is a *state.Problem has a word for programs.
	Run func(*Request) (any, error)
}

// Text is an answer that isn't JSON.
type Text struct {
	Type string // its media type
	Text []byte
}

// Request is one of somebody who may make it.
type Request struct {
	*http.Request
	Who   *access.Principal
	Body  []byte
	State *state.State // as far as it exists for him
	Try   bool         // he only asks whether it would succeed
}

// Answer does what a request wants, if that is allowed.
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
	try := tries(r)
	if r.Method != http.MethodGet && try && !t.Tries {
		return nil, state.Invalid("invalid_param", "dry_run is not supported for %s %s; nothing was changed", r.Method, r.URL.Path)
	}
	return t.Run(&Request{Request: r, Who: who, Body: body, State: s, Try: try})
}

// Database returns the one that the path names. Another machine may have made one a moment ago that this one doesn't know: changes find it.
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

// Decode reads the request's JSON object, which has no other fields.
func (r *Request) Decode(v any) error { return DecodeAll(r.Body, v) }

// Permitted returns why somebody may not use a route. A role for some databases is enough where the path names one of them, and to look: then the others
// don't exist for him.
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

// Number returns a part of the path that is an object's number.
func (r *Request) Number(name string) (int, error) {
	n, err := strconv.Atoi(r.PathValue(name))
	if err != nil || n < 1 {
		return 0, &state.Problem{Code: "not_found", Text: fmt.Sprintf("%.40q is not a valid ID", r.PathValue(name)), Missing: true}
	}
	return n, nil
}

// tries reports whether a request only asks whether it would succeed.
func tries(r *http.Request) bool {
	values, given := r.URL.Query()["dry_run"]
	no, err := strconv.ParseBool(strings.Join(values, ""))
	return given && (err != nil || no) // it may stand there without a value
}
