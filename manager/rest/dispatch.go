package rest

import (
	"net/http"
	"strings"
	"unicode/utf8"

	"github.com/quorate/quorate/manager/state"
)

// This file dispatches requests to routes. It rejects cross-origin changes, unknown paths and
// unsupported methods.

// rootHandler returns the handler for all API requests.
func (a *api) rootHandler() http.Handler {
	// Prevent CSRF: a browser also sends cached Basic credentials with requests from other sites.
	sameSite := http.NewCrossOriginProtection()
	sameSite.SetDenyHandler(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		write(w, http.StatusForbidden, refusal("cross_origin", "cross-origin request refused: only pages served by this manager may make changes"))
	}))
	a.mux.HandleFunc("/", a.unknown)
	a.all.HandleFunc("/", a.unknown)
	return sameSite.Handler(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		a.muxOf(r.URL.Path).ServeHTTP(w, r)
	}))
}

// muxOf returns the mux for a path or pattern. There are two, because http.ServeMux rejects
// patterns such as /v1/bdbs/stats/{uid} and /v1/bdbs/{uid}/shards as conflicting.
func (a *api) muxOf(path string) *http.ServeMux {
	if parts := strings.Split(path, "/"); len(parts) > 3 && (parts[3] == "stats" || parts[3] == "alerts") {
		return a.all
	}
	return a.mux
}

// unknown handles requests that match no route, including OPTIONS requests.
func (a *api) unknown(w http.ResponseWriter, r *http.Request) {
	var allowed []string
	for _, method := range []string{http.MethodGet, http.MethodPost, http.MethodPut, http.MethodPatch, http.MethodDelete} {
		probe := r.Clone(r.Context())
		probe.Method = method
		if _, pattern := a.muxOf(r.URL.Path).Handler(probe); pattern != "/" {
			allowed = append(allowed, method)
		}
	}
	text := "no route for " + r.Method + " " + r.URL.Path
	if r.URL.Path == "/" {
		text = "this is the REST API (try GET /v1/bdbs); open this address in a browser for the console"
	}
	switch {
	case allowed == nil:
		fail(w, &state.Problem{Code: "not_found", Text: text, Missing: true})
	case r.Method == http.MethodOptions:
		w.Header().Set("Allow", strings.Join(allowed, ", "))
		w.WriteHeader(http.StatusNoContent)
	default:
		w.Header().Set("Allow", strings.Join(allowed, ", "))
		write(w, http.StatusMethodNotAllowed, refusal("method_not_allowed", text+"; allowed methods: "+strings.Join(allowed, ", ")))
	}
}

// inUTF8 decodes a name or password as Latin-1 if it is not valid UTF-8. Some clients, such as
// Python's requests, send Basic credentials in Latin-1.
func inUTF8(text string) string {
	if utf8.ValidString(text) {
		return text
	}
	runes := make([]rune, len(text))
	for i := range len(text) {
		runes[i] = rune(text[i])
	}
	return string(runes)
}
