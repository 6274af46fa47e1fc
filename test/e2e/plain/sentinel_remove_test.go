package plain

import (
	"fmt"
	"strings"
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
)

// TestSentinelRemove permanently removes the Sentinels and the replica, using the same steps as for
// Redis. The primary remains available, and processes that return rejoin it.
func TestSentinelRemove(t *testing.T) {
	e2e.LongOnly(t) // TestDismiss in package node is the short version.
	t.Parallel()
	e := startWithSentinels(t)
	knows := func(sentinel string, replicas, others int) {
		t.Helper()
		e2e.Eventually(t, fmt.Sprintf("the Sentinel at %s knows %d replicas and %d others", sentinel, replicas, others), func() error {
			f, err := e.master(sentinel)
			if err == nil && (f["num-slaves"] != fmt.Sprint(replicas) || f["num-other-sentinels"] != fmt.Sprint(others) || f["flags"] != "master") {
				err = fmt.Errorf("%v", f)
			}
			return err
		})
	}
	complete := func(voters int) {
		t.Helper()
		e.awaitVoters(voters)
		e2e.Must(t, e2e.ErrorOf(e.data("6379", "SET", "voters", fmt.Sprint(voters))))
	}
	says := func(port, want string, args ...string) {
		t.Helper()
		if r := e2e.Reply(t, e.addr(port), args...); string(r.Raw) != want {
			t.Errorf("%v: %q, want %q", args, r.Raw, want)
		}
	}
	complete(5)

	says("5000", "+OK\r\n", "SENTINEL", "REMOVE", "myprimary")
	says("5000", "*0\r\n", "SENTINEL", "MASTERS")
	knows("5001", 1, 1)
	complete(3)

	// Only RESET declares that stopped processes will not return.
	e2e.Must(t, e.sentinels[1].Kill())
	e2e.Must(t, e.replica.Kill())
	e2e.Eventually(t, "both count as down", func() error {
		f, err := e.master("5002")
		if err != nil || f["num-slaves"] != "1" {
			return fmt.Errorf("%v %v", f, err)
		}
		r, err := e2e.Ask(e.addr("5002"), "SENTINEL", "REPLICAS", "myprimary")
		if err == nil && !strings.Contains(fieldsOf(r.Elems[0])["flags"], "s_down") {
			err = e2e.ErrNotYet
		}
		return err
	})
	e2e.Must(t, e.replica.Start()) // Otherwise two of four voters would be down.
	complete(3)
	says("5002", ":1\r\n", "SENTINEL", "RESET", "my*")
	knows("5002", 1, 0)
	e2e.Must(t, e.replica.Kill())
	says("5002", "+OK\r\n", "SENTINEL", "REMOVE", "myprimary")
	complete(1)

	e2e.Must(t, e.replica.Start())
	e2e.Must(t, e.sentinels[1].Start())
	knows("5001", 1, 0)
	complete(3)
	r, err := e.data("6380", "GET", "voters")
	if err != nil || string(r.Str) != "3" {
		t.Errorf("the replica has %q: %v", r.Raw, err)
	}
}
