package lending

import (
	"testing"
	"testing/synctest"
)

// TestRefusalNeedsNoUnlock covers a transaction that retries at a paused shard. Each unlock is a log
// entry that bypasses the limit of the queue, so they could pile up faster than they are committed.
func TestRefusalNeedsNoUnlock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newFake(t, 2, 2)
		participant := c.groups[0]
		participant.paused = true
		for _, n := range c.nodes {
			if got := run(n.l, "MSET a 1 b 2"); got == "+OK" {
				t.Fatal("the transaction ran without its lock")
			}
		}
		if synctest.Wait(); participant.unlocks > 0 {
			t.Errorf("%d unlocks for no lock", participant.unlocks)
		}
	})
}
