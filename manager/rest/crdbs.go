package rest

import (
	"net/http"
	"time"

	"github.com/quorate/quorate/manager/audit"
	"github.com/quorate/quorate/manager/control"
	"github.com/quorate/quorate/manager/crdb"
	"github.com/quorate/quorate/manager/machine"
	"github.com/quorate/quorate/manager/route"
	"github.com/quorate/quorate/manager/state"
)

// crdbs returns the service for Active-Active databases (CRDBs). It is built here because their
// settings are the fields of /v1/bdbs, which this package parses.
func crdbs(m *machine.Manager) *crdb.Service {
	return &crdb.Service{Cluster: m.Operator(), Read: readWanted, Defaults: defaults()}
}

// Tasks returns the leading manager's tasks that depend on this package.
func Tasks(m *machine.Manager) []control.Task { return crdbs(m).Tasks() }

// otherClusters adds the routes that managers of other clusters call. Instead of logging in, the
// caller proves that it knows a password or the key of an Active-Active database.
func (a *api) otherClusters() {
	add := func(pattern string, run func(r *http.Request, body []byte, entry *audit.Request) (any, error)) {
		a.open(pattern, func(w http.ResponseWriter, r *http.Request) {
			entry := &audit.Request{Time: time.Now().UTC(), From: addressOf(r.RemoteAddr), Method: r.Method, Path: r.URL.Path, Status: http.StatusOK}
			body, err := route.Read(r)
			var v any
			switch {
			case err != nil:
			case a.m.State() == nil:
				err = &state.Problem{Code: "node_not_in_cluster", Text: "this machine is not in a cluster"}
			default:
				v, err = run(r.WithContext(audit.With(r.Context(), entry)), body, entry)
			}
			if len(entry.Changes) > 0 { // do not audit the frequent read-only polls
				a.auditRequest(entry)
			}
			if err != nil {
				fail(w, err)
				return
			}
			write(w, http.StatusOK, v)
		})
	}
	add("POST "+machine.ProofPath, func(r *http.Request, body []byte, _ *audit.Request) (any, error) {
		return a.m.Identify(r.RemoteAddr, r.TLS, body)
	})
	add(crdb.VouchRoute, func(r *http.Request, body []byte, _ *audit.Request) (any, error) {
		return crdbs(a.m).Vouch(r.PathValue("guid"), body)
	})
	add(crdb.OrderRoute, func(r *http.Request, body []byte, entry *audit.Request) (v any, err error) {
		v, entry.Who, err = crdbs(a.m).Obey(r.Context(), r.PathValue("guid"), body)
		return v, err
	})
}
