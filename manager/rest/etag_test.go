package rest

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/quorate/quorate/manager/cluster/clustertest"
	"github.com/quorate/quorate/manager/route"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/system"
)

// TestVersionedRoutes checks that the table names real routes, and that no PUT lacks an ETag
// unless it is listed here.
func TestVersionedRoutes(t *testing.T) {
	paths := map[string]bool{}
	for pattern := range routes(nil).routes {
		method, path, _ := strings.Cut(pattern, " ")
		paths[path] = true
		action := path == "/v1/users/password" || strings.Contains(path, "/actions/") || strings.HasPrefix(path, "/v1/crdbs/")
		if method == http.MethodPut && versioned[path] == nil && !action {
			t.Errorf("%s ignores If-Match", pattern)
		}
	}
	for path := range versioned {
		if !paths[path] {
			t.Errorf("there is no route %s", path)
		}
	}
}

// TestIfMatch checks which conditional writes are stored.
func TestIfMatch(t *testing.T) {
	c := clustertest.New(t, 3)
	c.Set(t, func(s *state.State) { s.Databases[1] = &state.Database{ID: 1} })
	rename := func(s *state.State) { s.Databases[1].Wanted.Name += "x" }
	latest := func(ctx context.Context) *state.State {
		if err := c.Refresh(ctx); err != nil {
			t.Error(err)
		}
		return c.State()
	}
	call := func(method string, header []string, run func(*route.Request) (any, error)) (any, error) {
		r := httptest.NewRequestWithContext(t.Context(), method, "/v1/bdbs/1", nil)
		r.SetPathValue("uid", "1")
		r.Header["If-Match"] = header
		return conditional(&route.Route{Pattern: method + " /v1/bdbs/{uid}", Run: run}, latest).Run(&route.Request{Request: r, State: c.State()})
	}
	read := func() string {
		v, _ := call(http.MethodGet, nil, func(*route.Request) (any, error) { return struct{}{}, nil })
		return v.(tagged).etag
	}
	// check sends header with TAG replaced. Another machine runs before ahead of the request, and
	// during between the request's first check and its commit.
	check := func(name, header string, before, during func(*state.State), want int) {
		t.Helper()
		var values []string
		if header != "" {
			values = []string{strings.ReplaceAll(header, "TAG", read())}
		}
		if before != nil {
			c.Database.Set(before)
		}
		was := c.State().Databases[1].Wanted.Size
		_, err := call(http.MethodPut, values, func(r *route.Request) (any, error) {
			if during != nil {
				c.Database.Set(during)
			}
			return c.Change(r.Context(), "", func(s *state.State) ([]system.Event, error) {
				s.Databases[1].Wanted.Size++
				return []system.Event{}, nil
			})
		})
		status := http.StatusOK
		if err != nil {
			status, _ = explain(err)
		}
		if stored := latest(t.Context()).Databases[1].Wanted.Size != was; status != want || stored != (want == http.StatusOK) {
			t.Errorf("%s: status %d, stored %t, want status %d", name, status, stored, want)
		}
	}
	check("no header", "", rename, nil, 200)
	check("current", `"TAG"`, nil, nil, 200)
	check("list, weak", `"other", W/"TAG"`, nil, nil, 200)
	check("unquoted", `TAG`, nil, nil, 200)
	check("any", `*`, rename, nil, 200)
	check("status changed", `"TAG"`, func(s *state.State) { s.Databases[1].Status = state.Changing }, nil, 200)
	check("empty", `""`, nil, nil, 412)
	check("stale", `"TAG"`, rename, nil, 412)
	check("password changed", `"TAG"`, func(s *state.State) { s.Databases[1].Wanted.Passwords = []string{"hash"} }, nil, 412)
	check("race", `"TAG"`, nil, rename, 412)
}
