package cluster

import (
	"errors"
	"strings"
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/simulation"
)

// TestStopWithoutMajority checks that a node stops in time while a client's commands wait for a
// primary one after another. Each wait is bounded, but their sum is not.
func TestStopWithoutMajority(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		c := harness.New(t, harness.Options{Kind: harness.Quorate{Plain: true}, Args: []string{"--quorate-initial-groups", "8"}})
		conn := e2e.DialAll(t, c)[2]
		await := func(want string, command ...string) {
			t.Helper()
			e2e.Eventually(t, want, func() error {
				r, err := e2e.Ask(c.Addr(2), command...)
				if err == nil && !strings.Contains(string(r.Str), want) {
					err = errors.New(string(r.Str))
				}
				return err
			})
		}
		await("\nshards:8", "INFO", "quorate")
		// With tracking, the shards of a pipeline are tried one after another.
		e2e.Do(t, conn, "CLIENT", "TRACKING", "ON")
		e2e.Must(t, c.Kill(0))
		e2e.Must(t, c.Kill(1))

		conn.Send("CLIENT", "SETNAME", "waiting")
		for i := range 30 {
			conn.Send("SET", e2e.CounterKey(i), "1")
			conn.Send("GET", e2e.CounterKey(i))
		}
		e2e.Must(t, conn.Flush())
		await("name=waiting", "CLIENT", "LIST")
		e2e.Must(t, c.Terminate(2))
	})
}
