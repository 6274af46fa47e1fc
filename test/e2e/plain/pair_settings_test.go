package plain

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/simulation"
)

// TestReplicaHasUsersAndLimits checks that the users and memory limit of a formerly standalone
// server still apply after its replica takes over.
func TestReplicaHasUsersAndLimits(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		ports, err := harness.FreePorts(2, 0)
		e2e.Must(t, err)
		var at []string
		for i, port := range ports {
			args := []string{"--port", strconv.Itoa(port), "--quorate-metrics-port", "0"}
			if i > 0 {
				args = append(args, "--replicaof", "127.0.0.1 "+strconv.Itoa(ports[0]), "--save", "")
			}
			e2e.StartIn(t, t.TempDir(), args)
			at = append(at, harness.Addr(port))
			e2e.Eventually(t, "a server answers", func() error { return e2e.ErrorOf(e2e.Ask(at[i], "PING")) })
			if i == 0 {
				for _, command := range [][]string{{"ACL", "SETUSER", "app", "on", ">secret", "~app:*", "+@all"}, {"CONFIG", "SET", "maxmemory", "300mb"}, {"CONFIG", "SET", "maxmemory-policy", "allkeys-lru"}} {
					e2e.Must(t, e2e.ErrorOf(e2e.Ask(at[0], command...)))
				}
			}
		}
		e2e.Eventually(t, "the replica has them", func() error {
			r, err := e2e.Ask(at[1], "CONFIG", "GET", "maxmemory*")
			got := r.Strings()
			users, uerr := e2e.Ask(at[1], "ACL", "USERS")
			if err = errors.Join(err, uerr); err == nil && (!slices.Contains(got, "314572800") || !slices.Contains(got, "allkeys-lru") || !slices.Equal(users.Strings(), []string{"app", "default"})) {
				err = fmt.Errorf("%q, users %q", got, users.Strings())
			}
			return err
		})
		if save, err := e2e.Ask(at[1], "CONFIG", "GET", "save"); err != nil || !slices.Equal(save.Strings(), []string{"save", ""}) {
			t.Errorf("save of the replica is %q %v", save.Strings(), err)
		}
		if _, err := e2e.AskAs(t, at[1], []string{"app", "secret"}, "GET", "app:1"); err != nil {
			t.Error(err)
		}
	})
}
