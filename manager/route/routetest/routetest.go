// Package routetest sends requests to routes in tests, without a running manager.
package routetest

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/quorate/quorate/manager/access"
	"github.com/quorate/quorate/manager/route"
	"github.com/quorate/quorate/manager/state"
)

// Ask sends a request such as "PUT /v1/roles/3" as a user with the given management level. It
// returns the response body or the route's error.
func Ask(t testing.TB, routes []*route.Route, s *state.State, role access.Management, request, body string) (string, error) {
	t.Helper()
	method, path, _ := strings.Cut(request, " ")
	mux, answer, err := http.NewServeMux(), "", error(&state.Problem{Code: "not_found", Text: "no route takes " + request, Missing: true})
	who := &access.Principal{Name: string(role), User: 1, How: access.Password, Grants: []access.Grant{{Role: role}}}
	for _, one := range routes {
		mux.HandleFunc(one.Pattern, func(_ http.ResponseWriter, r *http.Request) {
			var v any
			if v, err = one.Answer(r, who, s); err != nil {
				return
			}
			if text, is := v.(*route.Text); is {
				answer = strings.TrimSpace(string(text.Text))
				return
			}
			b, failed := json.Marshal(v)
			answer, err = string(b), failed
		})
	}
	mux.ServeHTTP(httptest.NewRecorder(), httptest.NewRequestWithContext(t.Context(), method, path, strings.NewReader(body)))
	return answer, err
}
