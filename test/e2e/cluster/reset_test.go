package cluster

import (
	"fmt"
	"strings"
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
)

// TestResetServesNothing: a node that was taken out of its cluster serves no slots. Clients that still know its address would write
// there otherwise.
func TestResetServesNothing(t *testing.T) {
	t.Parallel()
	addr, _ := e2e.StartNode(t, "--cluster-enabled", "yes")
	e2e.Eventually(t, "it can be used at once", func() error { return e2e.ErrorOf(e2e.Ask(addr, "PING")) })
	e2e.Text(t, addr, "CLUSTER", "RESET")
	e2e.Eventually(t, "it serves nothing", func() error {
		if r, err := e2e.Ask(addr, "SET", "k", "v"); !strings.HasPrefix(string(r.Str), "CLUSTERDOWN") {
			return fmt.Errorf("%q, %v", r.Raw, err)
		}
		return nil
	})
}
