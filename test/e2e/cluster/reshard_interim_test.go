package cluster

import (
	"cmp"
	"net"
	"strconv"
	"testing"
	"time"

	"github.com/quorate/quorate/slots/hashslot"
	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/simulation"
)

// TestReshardFromInterimPrimary sends the commands of redis-cli --cluster reshard to a source that
// also leads the target's shard, as it may after a failover or while that shard is new. redis-cli
// repeats MIGRATE for as long as the source lists keys, and stops at the first error.
func TestReshardFromInterimPrimary(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		c := e2e.StartCluster(t, usualFailover...)
		shards := e2e.Shards(t, c)
		target := c.Addr(0)
		e2e.Must(t, c.Kill(0))
		var source string
		e2e.Eventually(t, "another node leads the target's shard", func() error {
			leaders, err := e2e.Leaders(c.Addr(1))
			for slots, addr := range leaders {
				if slots[0] <= shards[0].First && shards[0].First <= slots[1] && addr != target {
					source = addr
					return nil
				}
			}
			return cmp.Or(err, e2e.ErrNotYet)
		})
		e2e.Must(t, c.Restart(0))
		sourceID, targetID := e2e.Text(t, source, "CLUSTER", "MYID"), e2e.AwaitText(t, target, "CLUSTER", "MYID")
		key := shards[c.Index(source)].Key("k", 0)
		slot := strconv.Itoa(int(hashslot.Of([]byte(key))))
		e2e.Text(t, source, "SET", key, "v")

		e2e.AwaitText(t, target, "CLUSTER", "SETSLOT", slot, "IMPORTING", sourceID)
		e2e.AwaitText(t, source, "CLUSTER", "SETSLOT", slot, "MIGRATING", targetID)
		host, port, err := net.SplitHostPort(target)
		e2e.Must(t, err)
		e2e.AwaitText(t, source, "MIGRATE", host, port, "", "0", "60000", "KEYS", key)
		e2e.Text(t, source, "CLUSTER", "NODES") // It deletes outdated marks.
		if keys := e2e.Reply(t, source, "CLUSTER", "GETKEYSINSLOT", slot, "10").Strings(); len(keys) > 0 {
			t.Errorf("the source still lists %q", keys)
		}
		began := time.Now()
		e2e.Text(t, target, "CLUSTER", "SETSLOT", slot, "NODE", targetID)
		e2e.Text(t, source, "CLUSTER", "SETSLOT", slot, "NODE", targetID)

		// redis-cli also moves slots that are already in the target's shard. Only the first such
		// command waits for the target to lead it, as it would after a short election.
		for slot := range 20 {
			e2e.Text(t, target, "CLUSTER", "SETSLOT", strconv.Itoa(shards[0].First+slot), "IMPORTING", sourceID)
		}
		if took := time.Since(began); took < time.Second || took > 5*time.Second {
			t.Errorf("the commands took %v of simulated time, want one wait", took)
		}
		// The test is meaningful only if the source has led the target's shard until now.
		if got := e2e.Text(t, source, "GET", key); got != "v" {
			t.Errorf("the key has the value %q", got)
		}
	})
}
