package plain

import (
	"net"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
)

// TestReplicaTakesNothingBeforeItFollows starts replicas whose primary is down, is unresponsive or
// requires another password. They must never accept a write, which would be lost when the primary
// returns.
func TestReplicaTakesNothingBeforeItFollows(t *testing.T) {
	t.Parallel()
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	e2e.Must(t, err)
	t.Cleanup(func() { _ = silent.Close() })
	ports, err := harness.FreePorts(5, 0)
	e2e.Must(t, err)
	e2e.StartIn(t, t.TempDir(), []string{"--port", strconv.Itoa(ports[0]), "--requirepass", "right", "--quorate-metrics-port", "0"})
	for i, primary := range []int{silent.Addr().(*net.TCPAddr).Port, ports[1], ports[0]} {
		port := strconv.Itoa(ports[2+i])
		e2e.StartIn(t, t.TempDir(), []string{"--port", port, "--quorate-metrics-port", "0", "--masterauth", "wrong", "--replicaof", "127.0.0.1 " + strconv.Itoa(primary)})
		refused := 0
		for deadline := time.Now().Add(e2e.Timeout); refused < 100; {
			r, err := e2e.Ask("127.0.0.1:"+port, "SET", "k", "v")
			switch {
			case string(r.Str) == "OK":
				t.Fatalf("primary %d: a write was taken after %d refused ones", i, refused)
			case strings.HasPrefix(string(r.Str), "READONLY"):
				refused++
			case time.Now().After(deadline):
				t.Fatalf("primary %d: %q %v", i, r.Str, err)
			}
		}
		if status, err := e2e.InfoOf("127.0.0.1:"+port, "replication", "master_link_status"); status != "down" {
			t.Errorf("primary %d: master_link_status is %q %v", i, status, err)
		}
	}
}
