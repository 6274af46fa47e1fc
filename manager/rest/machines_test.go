package rest

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/manager/access"
	"github.com/quorate/quorate/manager/state"
)

// TestInvalidClusterUpdate checks that no part of an invalid request is stored.
func TestInvalidClusterUpdate(t *testing.T) {
	update := routes(nil).routes["PUT /v1/cluster"]
	defer func() {
		if p := recover(); p != nil { // there is no manager to store a change
			t.Errorf("the route tried to store a change: %v", p)
		}
	}()
	for _, field := range []string{"replace_after", "cm_session_timeout_minutes", "password_min_length", "login_lockout_threshold"} {
		r := httptest.NewRequest(http.MethodPut, "/v1/cluster", strings.NewReader(`{"metrics_auth":false,"`+field+`":-1}`))
		if _, err := update.Answer(r, access.Owner(1), state.New("id", "cluster.local", time.Now())); err == nil || !strings.Contains(err.Error(), field) {
			t.Errorf("%s: %v", field, err)
		}
	}
}
