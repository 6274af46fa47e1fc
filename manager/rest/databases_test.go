package rest

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/quorate/quorate/manager/cluster/clustertest"
	"github.com/quorate/quorate/manager/health"
	"github.com/quorate/quorate/manager/machine"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/survey"
)

// TestUncreatedDatabaseIsUnavailable checks databases that have no servers to ask.
func TestUncreatedDatabaseIsUnavailable(t *testing.T) {
	a := &api{m: &machine.Manager{Surveyor: &survey.Surveyor{}}}
	r := &request{Request: httptest.NewRequest(http.MethodGet, "/v1/bdbs", nil), s: clustertest.New(t, 1).State()}
	for _, status := range []state.Status{state.Pending, state.Failed} {
		if got := a.described(r, &state.Database{ID: 1, Status: status})["available"]; got != false {
			t.Errorf("%s: available is %v", status, got)
		}
		if got := databaseStatus(nil, &health.Database{Status: string(status)}); got != "down" {
			t.Errorf("%s: the health status is %s", status, got)
		}
	}
}
