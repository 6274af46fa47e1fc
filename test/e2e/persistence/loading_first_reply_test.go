package persistence

import (
	"os"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/wire"
)

// TestFirstReply checks that a server with nothing to load accepts writes by the time of its first
// reply.
func TestFirstReply(t *testing.T) {
	binary, err := harness.Binary()
	e2e.Must(t, err)
	for _, mode := range []string{"no", "yes"} {
		dir := filepath.Join(t.TempDir(), "node")
		e2e.Must(t, os.Mkdir(dir, 0o700))
		ports, err := harness.FreePorts(1, 0)
		e2e.Must(t, err)
		p, addr := startProcess(t, binary, dir, "--quorate-metrics-port", "0", "--cluster-enabled", mode, "--quorate-peer-port", strconv.Itoa(ports[0]))
		for start := range 2 { // The second start finds the node's own internal log entries.
			var conn *wire.Conn
			e2e.Eventually(t, "the port is open", func() (err error) {
				conn, err = wire.Dial(t.Context(), addr, e2e.Timeout)
				return err
			})
			for _, c := range [][]string{{"PING"}, {"SET", "a", "1"}} {
				if start == 0 && mode == "no" && c[0] == "SET" {
					continue // Otherwise there would be data to load.
				}
				if r, err := conn.Do(c...); err != nil || r.IsError() {
					t.Errorf("cluster-enabled %s, start %d: %s replies %s %v", mode, start, c[0], r.Raw, err)
				}
			}
			e2e.Must(t, conn.Close())
			e2e.Must(t, p.Stop(e2e.Timeout))
			e2e.Must(t, p.Start())
		}
		e2e.Must(t, p.Stop(e2e.Timeout))
	}
}
