package rest

import (
	"net/http"
	"time"

	"github.com/quorate/quorate/manager/access"
	"github.com/quorate/quorate/manager/audit"
	"github.com/quorate/quorate/manager/route"
)

// API is the HTTP handler of a manager's REST API.
type API struct {
	http.Handler
	a *api
}

// Metrics wraps the metrics handler h. If metrics_auth is enabled, it requires a login with the
// permission to view metrics.
func (p *API) Metrics(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		s := p.a.m.State()
		if s == nil || s.Metrics == nil || !s.Metrics.Login {
			h.ServeHTTP(w, r)
			return
		}
		entry := &audit.Request{Time: time.Now().UTC(), Method: r.Method, Path: r.URL.Path, From: addressOf(r.RemoteAddr)}
		who, err := p.a.login(s, r)
		if err == nil {
			entry.Who = who.Name
			err = (&route.Route{Right: access.ViewMetrics}).Permitted(who, "")
		}
		if err != nil {
			status, said := explain(err)
			entry.Status, entry.Code, entry.Reason = status, said.Code, said.Description
			p.a.auditRequest(entry)
			fail(w, err)
			return
		}
		h.ServeHTTP(w, r)
	})
}
