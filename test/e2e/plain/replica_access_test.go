package plain

import (
	"strconv"
	"strings"
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/poll"
	"github.com/quorate/quorate/test/simulation"
)

// TestReplicaWithoutAccess checks that a configured replica with a wrong masterauth accepts no
// writes. It keeps retrying, and syncs once the password is correct.
func TestReplicaWithoutAccess(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		free, err := harness.FreePorts(2, 0)
		e2e.Must(t, err)
		master, addr := strconv.Itoa(free[0]), harness.Addr(free[1])
		p := e2e.StartIn(t, t.TempDir(), []string{"--port", master, "--requirepass", "right", "--masterauth", "right"})
		e2e.Eventually(t, "the master asks for a password", func() error {
			if _, err := e2e.Ask(harness.Addr(free[0]), "PING"); err == nil || !strings.Contains(err.Error(), "NOAUTH") {
				return e2e.ErrNotYet
			}
			return nil
		})
		r := e2e.StartIn(t, t.TempDir(), []string{"--port", strconv.Itoa(free[1]), "--replicaof", "127.0.0.1", master, "--masterauth", "wrong"})
		e2e.Eventually(t, "INFO says why it isn't followed", e2e.ReplicationFieldIs(addr, "quorate_follow_last_error", e2e.Contains("masterauth")))
		if r, err := e2e.Ask(addr, "SET", "a", "1"); err == nil || !strings.HasPrefix(string(r.Str), "READONLY") {
			t.Errorf("a write: %q", r.Raw)
		}
		e2e.Must(t, e2e.ReplicationFieldIs(addr, "master_link_status", e2e.Contains("down"))())
		e2e.Must(t, e2e.ReplicationFieldIs(addr, "role", e2e.Contains("slave"))())
		if !poll.Holds(t.Context(), e2e.Timeout, func() bool { return strings.Contains(r.LogTail(100), "WRONGPASS") }) {
			t.Errorf("the log doesn't say why:\n%s", r.LogTail(100))
		}
		e2e.Text(t, addr, "CONFIG", "SET", "masterauth", "right")
		e2e.Eventually(t, "it follows", e2e.ReplicationFieldIs(addr, "master_link_status", e2e.Contains("up")))
		e2e.Must(t, r.Kill())
		e2e.Must(t, p.Kill())
	})
}
