package remote

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
)

func TestMaintainWaitsForProgress(t *testing.T) {
	for reason, waits := range map[string]bool{
		"the witness on node 2 is loading the data":           true,
		"node 4 has 30% of the data":                          true,
		"draining node 3":                                     true,
		"node 3 has the only replica":                         false,
		"replication with several shards requires 3 machines": false,
	} {
		var polls atomic.Int32
		s := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			switch {
			case r.URL.Path == "/v1/bdbs":
				fmt.Fprintf(w, `[{"uid":1,"name":"db","status_reason":%q}]`, reason)
			case r.URL.Path == "/v1/shards" && polls.Add(1) < 3:
				fmt.Fprint(w, `[{"bdb_uid":1,"node_uid":"3"}]`)
			default:
				fmt.Fprint(w, "null")
			}
		}))
		t.Cleanup(s.Close)
		c, err := Open(Access{Dir: t.TempDir(), Insecure: true, Server: s.URL, User: "a@x", Password: "secret"})
		if err != nil {
			t.Fatal(err)
		}
		if stays, err := c.Maintain(t.Context(), 3, true, true, func(int, string) {}); err != nil || (stays == "") != waits {
			t.Errorf("%s: got %q, %v", reason, stays, err)
		}
	}
}
