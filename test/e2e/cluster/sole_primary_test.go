package cluster

import (
	"fmt"
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/simulation"
)

// TestSolePrimaryNamesOtherNodes covers libraries that know only the nodes in CLUSTER SLOTS, as redis-py
// does. If one node leads every shard, they need another address for the time after its failure.
func TestSolePrimaryNamesOtherNodes(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		c := harness.New(t, harness.Options{Args: []string{"--quorate-initial-groups", "1"}})
		e2e.Eventually(t, "the range lists three nodes", func() error {
			r, err := e2e.Ask(c.Addr(0), "CLUSTER", "SLOTS")
			if err == nil && (len(r.Elems) != 1 || len(r.Elems[0].Elems) != 2+3) {
				err = fmt.Errorf("the reply is %q", r.Raw)
			}
			return err
		})
	})
}
