package e2e

import (
	"errors"
	"strings"
	"testing"

	"github.com/quorate/quorate/test/harness"
)

// TestStopWithoutMajority checks that a node stops in time while a client's commands wait for a
// primary one after another. Each wait is bounded, but their sum is not.
func TestStopWithoutMajority(t *testing.T) {
	t.Parallel()
	c := harness.New(t, harness.Options{Kind: harness.Quorate{Plain: true}, Args: []string{"--quorate-initial-groups", "8"}})
	conn := connectAll(t, c)[2]
	await := func(want string, command ...string) {
		t.Helper()
		eventually(t, want, func() error {
			r, err := ask(c.Addr(2), command...)
			if err == nil && !strings.Contains(string(r.Str), want) {
				err = errors.New(string(r.Str))
			}
			return err
		})
	}
	await("\nshards:8", "INFO", "quorate")
	// With tracking, the shards of a pipeline are tried one after another.
	say(t, conn, "CLIENT", "TRACKING", "ON")
	must(t, c.Kill(0))
	must(t, c.Kill(1))

	conn.Send("CLIENT", "SETNAME", "waiting")
	for i := range 30 {
		conn.Send("SET", counter(i), "1")
		conn.Send("GET", counter(i))
	}
	must(t, conn.Flush())
	await("name=waiting", "CLIENT", "LIST")
	must(t, c.Terminate(2))
}
