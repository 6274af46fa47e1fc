package plain

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
)

// TestProbesWithoutUpstream checks the probes of a node that has never received its data.
func TestProbesWithoutUpstream(t *testing.T) {
	t.Parallel()
	for args, health := range map[string]int{
		"--replicaof 127.0.0.1 %d":                               http.StatusServiceUnavailable,
		"--replicaof 127.0.0.1 %d --replica-serve-stale-data no": http.StatusServiceUnavailable,
		"--quorate-region-of 127.0.0.1:%d --quorate-region b --quorate-region-secret secret-of-the-regions": http.StatusServiceUnavailable,
	} {
		ports, err := harness.FreePorts(3, 0)
		e2e.Must(t, err)
		e2e.StartIn(t, t.TempDir(), strings.Fields(fmt.Sprintf("--port %d --quorate-metrics-port %d "+args, ports[0], ports[1], ports[2])))
		e2e.AwaitText(t, harness.Addrs(ports)[0], "INFO", "server")
		e2e.Eventually(t, args, func() error {
			for path, want := range map[string]int{"health": health, "ready": http.StatusServiceUnavailable} {
				r, err := http.Get(fmt.Sprintf("http://127.0.0.1:%d/%s", ports[1], path))
				if err != nil {
					return err
				}
				if err := r.Body.Close(); err != nil || r.StatusCode != want {
					return fmt.Errorf("/%s: status %d, want %d (%v)", path, r.StatusCode, want, err)
				}
			}
			return nil
		})
	}
}
