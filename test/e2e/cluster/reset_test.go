package cluster

import (
	"fmt"
	"strings"
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/simulation"
)

// TestResetServesNothing checks that a node that was removed from its cluster serves no slots.
// Otherwise, clients that still know its address would write to it.
func TestResetServesNothing(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		addr, _ := e2e.StartNode(t, "--cluster-enabled", "yes")
		e2e.Eventually(t, "it can be used at once", func() error { return e2e.ErrorOf(e2e.Ask(addr, "PING")) })
		e2e.Text(t, addr, "CLUSTER", "RESET")
		e2e.Eventually(t, "it serves nothing", func() error {
			if r, err := e2e.Ask(addr, "SET", "k", "v"); !strings.HasPrefix(string(r.Str), "CLUSTERDOWN") {
				return fmt.Errorf("%q, %v", r.Raw, err)
			}
			return nil
		})
	})
}
