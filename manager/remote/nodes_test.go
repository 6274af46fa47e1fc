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
		if stays, err := maintain(t, reason); err != nil || (stays == "") != waits {
			t.Errorf("%s: got %q, %v", reason, stays, err)
		}
	}
}

// TestMaintainReportsFailedServer checks a sync that never ends because its target cannot start.
func TestMaintainReportsFailedServer(t *testing.T) {
	for problem, want := range map[string]string{
		"database-1-5: disk full":  "db has not moved yet: syncing data to node 2 (node 2: database-1-5: disk full)",
		"database-11-5: disk full": "",
	} {
		if stays, err := maintain(t, "syncing data to node 2", problem); err != nil || stays != want {
			t.Errorf("%s: got %q, %v", problem, stays, err)
		}
	}
}

// TestMaintainWaitsForCreation checks that a database that is not available yet is no obstacle.
func TestMaintainWaitsForCreation(t *testing.T) {
	for status, waits := range map[string]bool{"pending": true, "active": false} {
		fields := fmt.Sprintf(`"status":%q,"available":false,"status_reason":"draining node 3"`, status)
		if stays, err := maintainWith(t, fields); err != nil || (stays == "") != waits {
			t.Errorf("%s: got %q, %v", status, stays, err)
		}
	}
}

// TestMaintainReportsWitness checks a member that the list of shards omits.
func TestMaintainReportsWitness(t *testing.T) {
	for address, want := range map[string]string{"machine-3": "db has not moved yet: no majority", "machine-2": ""} {
		fields := fmt.Sprintf(`"status_reason":"no majority","endpoints":[{"addr":[%q]}]`, address)
		// The repeated uid selects a database that has no shard on node 3.
		if stays, err := maintainWith(t, `"uid":2,`+fields); err != nil || stays != want {
			t.Errorf("witness on %s: got %q, %v", address, stays, err)
		}
	}
}

// maintain drains node 3, whose database moves after a few polls. Node 2 has at most one problem.
func maintain(t *testing.T, reason string, problems ...string) (stays string, err error) {
	return maintainWith(t, fmt.Sprintf(`"status_reason":%q`, reason), problems...)
}

// maintainWith is like maintain for a database with the given JSON fields.
func maintainWith(t *testing.T, fields string, problems ...string) (stays string, err error) {
	var polls atomic.Int32
	s := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.Path == "/v1/bdbs":
			fmt.Fprintf(w, `[{"uid":1,"name":"db",%s}]`, fields)
		case r.URL.Path == "/v1/shards" && polls.Add(1) < 3:
			fmt.Fprint(w, `[{"bdb_uid":1,"node_uid":"3"}]`)
		case r.URL.Path == "/v1/nodes/status":
			fmt.Fprintf(w, `{"2":{"addr":"machine-2","problems":%q},"3":{"addr":"machine-3"}}`, problems)
		default:
			fmt.Fprint(w, "null")
		}
	}))
	t.Cleanup(s.Close)
	c, err := Open(Access{Dir: t.TempDir(), Insecure: true, Server: s.URL, User: "a@x", Password: "secret"})
	if err != nil {
		t.Fatal(err)
	}
	return c.Maintain(t.Context(), 3, true, true, func(int, string) {})
}
