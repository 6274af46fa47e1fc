package plain

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
)

// TestSentinelReset checks that RESET replies only after a dead replica has been removed, so that
// another process may fail immediately afterwards.
func TestSentinelReset(t *testing.T) {
	t.Parallel()
	free, err := harness.FreePorts(3, 0)
	e2e.Must(t, err)
	port := func(i int) string { return strconv.Itoa(free[i]) }
	e2e.StartIn(t, t.TempDir(), []string{"--port", port(0)})
	e2e.Eventually(t, "the master serves", func() error { return e2e.ErrorOf(e2e.Ask(harness.Addr(free[0]), "PING")) })
	replica := e2e.StartIn(t, t.TempDir(), []string{"--port", port(1), "--replicaof", "127.0.0.1", port(0)})
	dir := t.TempDir()
	e2e.Must(t, os.WriteFile(filepath.Join(dir, "sentinel.conf"), []byte(fmt.Sprintf("port %s\nsentinel monitor m 127.0.0.1 %s 1\n", port(2), port(0))), 0o600))
	sentinel := e2e.StartIn(t, dir, []string{"./sentinel.conf", "--sentinel"})
	e2e.Eventually(t, "the three are complete", func() error {
		for name, want := range map[string]string{"voters": "3", "cluster_complete": "yes"} {
			if got, err := e2e.InfoOf(harness.Addr(free[0]), "quorate", name); err != nil || got != want {
				return fmt.Errorf("%s is %q: %v", name, got, err)
			}
		}
		return nil
	})
	e2e.Must(t, replica.Kill())
	if r := e2e.Reply(t, harness.Addr(free[2]), "SENTINEL", "RESET", "*"); string(r.Raw) != ":1\r\n" {
		t.Errorf("SENTINEL RESET: %q", r.Raw)
	}
	e2e.Must(t, sentinel.Kill())
	e2e.Text(t, harness.Addr(free[0]), "SET", "alone", "1")
}
