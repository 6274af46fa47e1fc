package plain

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/simulation"
)

// TestRemovedPrimaryWaitsForSuccessor removes a primary while the node that should succeed it is
// down. If the primary retries the transfer without a pause, simulated time does not advance.
func TestRemovedPrimaryWaitsForSuccessor(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		c := e2e.StartPlainNodes(t)
		var ids []string
		for _, addr := range c.Addrs() {
			ids = append(ids, e2e.InfoField(e2e.Text(t, addr, "INFO", "quorate"), "node_id"))
		}
		primary := e2e.LeaderOf(t, c)
		others := []int{(primary + 1) % 3, (primary + 2) % 3}
		slices.SortFunc(others, func(a, b int) int { return strings.Compare(ids[a], ids[b]) })
		successor, third := others[0], others[1] // The lowest ID is preferred.

		e2e.Must(t, c.Kill(successor))
		e2e.AwaitText(t, c.Addr(third), "CLUSTER", "FORGET", ids[primary])
		time.Sleep(2 * time.Second) // The transfer fails in this time.
		e2e.Must(t, c.Restart(successor))
		e2e.Eventually(t, "the primary has left", func() error {
			nodes, err := e2e.InfoOf(c.Addr(third), "quorate", "releases") // RELEASE=COUNT
			if err == nil && !strings.HasSuffix(nodes, "=2") {
				err = errors.New(nodes)
			}
			return err
		})
		e2e.AwaitText(t, c.Addr(third), "SET", "k", "v")
	})
}
