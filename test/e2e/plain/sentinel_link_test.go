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

// TestSentinelBrokenConnection checks that a Sentinel immediately reports a primary as disconnected
// when its process exits. node-redis queries the Sentinel when its own connection breaks. If it is
// given that primary, it retries the address forever while its commands wait.
func TestSentinelBrokenConnection(t *testing.T) {
	t.Parallel()
	ports, err := harness.FreePorts(2, 0)
	e2e.Must(t, err)
	server := e2e.StartIn(t, t.TempDir(), []string{"--port", strconv.Itoa(ports[0]), "--quorate-metrics-port", "0"})
	e2e.Eventually(t, "the server answers", func() error { return e2e.ErrorOf(e2e.Ask(harness.Addr(ports[0]), "PING")) })
	dir := t.TempDir()
	file := filepath.Join(dir, "sentinel.conf")
	e2e.Must(t, os.WriteFile(file, fmt.Appendf(nil, "port %d\ndir %s\nsentinel monitor main 127.0.0.1 %d 1\nsentinel down-after-milliseconds main 600000\n", ports[1], dir, ports[0]), 0o600))
	e2e.StartIn(t, dir, []string{file, "--sentinel"})
	flags := func(want string) func() error {
		return func() error {
			r, err := e2e.Ask(harness.Addr(ports[1]), "SENTINEL", "MASTER", "main")
			// Without a run ID, the Sentinel knows the primary only from its configuration.
			if f := fieldsOf(r); err == nil && (f["flags"] != want || f["runid"] == "") {
				err = fmt.Errorf("%v", f)
			}
			return err
		}
	}
	e2e.Eventually(t, "the Sentinel has found the master", flags("master"))
	e2e.Must(t, server.Kill())
	e2e.Eventually(t, "the Sentinel says that the connection is broken", flags("master,disconnected"))
}
