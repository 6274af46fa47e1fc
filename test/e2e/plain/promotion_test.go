package plain

import (
	"strings"
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/simulation"
)

// TestPromotionReachesAllNodes writes at each node as soon as another one has confirmed a change of the
// server's role.
func TestPromotionReachesAllNodes(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		c := startShards(t, 3, 1)
		for i := range 3 * c.Len() {
			operator, client := c.Addr(i%3), c.Addr(i/3)
			e2e.Text(t, operator, "REPLICAOF", "127.0.0.1", "1")
			if r, _ := e2e.Ask(client, "SET", "k", "v"); !strings.HasPrefix(string(r.Str), "READONLY ") {
				t.Errorf("after REPLICAOF at %s, SET at %s replies %q", operator, client, r.Raw)
			}
			e2e.Text(t, operator, "REPLICAOF", "NO", "ONE")
			if r, err := e2e.Ask(client, "SET", "k", "v"); err != nil {
				t.Errorf("after REPLICAOF NO ONE at %s, SET at %s replies %q", operator, client, r.Raw)
			}
		}
	})
}
