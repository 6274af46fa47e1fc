package remote

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
)

// TestGrantRace checks that revoking one role does not restore another that is revoked at the same
// time, and that a manager without ETags gets no If-Match.
func TestGrantRace(t *testing.T) {
	for _, etags := range []bool{true, false} {
		reads, stored := 0, make(chan string, 1)
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			switch match := r.Header.Get("If-Match"); {
			case r.Method == http.MethodGet:
				grants := `{"role_uid":8,"redis_acl_uid":2}`
				if reads++; etags {
					w.Header().Set("ETag", fmt.Sprintf(`"%d"`, reads))
				}
				if etags && reads == 1 {
					grants += `,{"role_uid":7,"redis_acl_uid":1}`
				}
				fmt.Fprintf(w, `{"roles_permissions":[%s]}`, grants)
			case match == "" || match == `"2"`:
				body, _ := io.ReadAll(r.Body)
				stored <- string(body)
			default:
				http.Error(w, `{"error_code":"precondition_failed","description":"stale"}`, http.StatusPreconditionFailed)
			}
		}))
		err := (&Client{http: server.Client(), base: server.URL}).Grant(t.Context(), 1, 8, 0)
		server.Close()
		if err != nil {
			t.Fatal(err)
		}
		if got := <-stored; got != `{"roles_permissions":[]}` {
			t.Errorf("etags %t: stored %s", etags, got)
		}
	}
}
