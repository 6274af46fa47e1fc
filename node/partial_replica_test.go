package node

import (
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/test/bubble"
	"github.com/quorate/quorate/test/seeds"
	"github.com/quorate/quorate/transport/peer/simnet"
)

// TestOnlySyncedReplicaServesStaleData stops the primary of a new replica behind a slow link, which has
// received a part of the log, or all of it.
func TestOnlySyncedReplicaServesStaleData(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		for _, synced := range []bool{false, true} {
			network := simnet.New(seeds.New(t))
			network.SetBandwidth(bubble.Loopback, bubble.Loopback, 1<<20)
			c := startClusterWith(t, 2, func(i int, o *Options) { standalone(i, o); o.Network = network.Host(bubble.Loopback) })
			primary, replica := c.nodes[0], c.nodes[1]
			c.wait("both serve", func() bool { return !primary.Startup.Loading() && !replica.Startup.Loading() })
			for range 12 {
				if _, err := onNode(primary, "set", "k", strings.Repeat("x", 1<<19)); err != nil {
					t.Fatal(err)
				}
			}
			if err := invite(primary, replica); err != nil {
				t.Fatal(err)
			}
			c.wait("the replica has entries", func() bool {
				g := replica.Groups()[core.PlainGroup]
				return g != nil && g.Raft().LastIndex > 0 && g.Startup.Complete() == synced
			})
			if link, _ := replica.Replication.Upstream(); link.Syncing == synced {
				t.Errorf("the replica is synced: %v, but its link is %+v", synced, link)
			}
			c.stop(0)
			time.Sleep(5 * time.Second) // The input: a replica waits one second before it serves stale data.
			c.wait("the replica has lost its primary", func() bool { return replica.Forwarder.Leader() == nil })
			if serves := replica.Replication.Cut(); serves != synced {
				t.Errorf("the replica is synced: %v, but serves stale data: %v", synced, serves)
			}
		}
	})
}
