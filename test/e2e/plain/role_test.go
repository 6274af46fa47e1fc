package plain

import (
	"fmt"
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/simulation"
)

// TestRoleAfterSteppingDown checks that a primary without a majority stops reporting the role
// master, although it cannot know its successor.
func TestRoleAfterSteppingDown(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name     string
		together bool
		infoRole string
	}{
		{"initial nodes", true, "master"}, // INFO reports master on all such nodes.
		{"replicaof", false, "slave"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			simulation.Run(t, func(t *testing.T) {
				c := harness.New(t, harness.Options{Kind: harness.Quorate{Plain: tc.together}, Loopback: true})
				if !tc.together {
					e2e.ReplicaOf(t, c.Addr(1), c.Addr(0))
					e2e.ReplicaOf(t, c.Addr(2), c.Addr(0))
				}
				for _, addr := range c.Addrs() {
					e2e.Eventually(t, "three nodes vote", func() error {
						if n, err := e2e.InfoOf(addr, "quorate", "voters"); n != "3" {
							return fmt.Errorf("%q voters: %v", n, err)
						}
						return nil
					})
				}
				old := e2e.LeaderOf(t, c)
				e2e.Must(t, c.Kill((old+1)%3))
				e2e.Must(t, c.Kill((old+2)%3))
				e2e.Eventually(t, "ROLE reports a replica", func() error { return checkRole(c.Addr(old), "slave") })
				e2e.Eventually(t, "INFO reports the role", e2e.ReplicationFieldIs(c.Addr(old), "role", e2e.Contains(tc.infoRole)))

				e2e.Must(t, c.Restart((old+1)%3))
				e2e.Must(t, c.Restart((old+2)%3))
				e2e.Eventually(t, "the new primary reports master", func() error {
					return checkRole(c.Addr(e2e.LeaderOf(t, c)), "master")
				})
			})
		})
	}
}

// checkRole returns an error unless ROLE reports the given role.
func checkRole(addr, want string) error {
	r, err := e2e.Ask(addr, "ROLE")
	if err == nil && (len(r.Elems) == 0 || string(r.Elems[0].Str) != want) {
		return fmt.Errorf("ROLE replied %q, want %s", r.Raw, want)
	}
	return err
}
