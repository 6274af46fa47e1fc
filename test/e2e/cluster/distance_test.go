package cluster

import (
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/simulation"
)

// TestDistantReplicasAreOnline checks that the positions of replicas are awaited for a whole round trip.
func TestDistantReplicasAreOnline(t *testing.T) {
	simulation.Run(t, func(t *testing.T) {
		c := e2e.StartCluster(t)
		simulation.SetRoundTrip(400 * time.Millisecond)
		for _, addr := range c.Addrs() {
			shards := string(e2e.Reply(t, addr, "CLUSTER", "SHARDS").Raw)
			if strings.Contains(shards, "replication-offset\r\n:0\r\n") || !strings.Contains(shards, "online") {
				t.Errorf("CLUSTER SHARDS at %s: %q", addr, shards)
			}
		}
	})
}
