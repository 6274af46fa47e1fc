package forward

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/rules"
)

// TestHeldBatchPassesWaitingOnes fills all places for forwarded batches with ones that wait for a pause
// to end, and the connection's places for calls with requests for the next pause. The command that
// has asked for the pause must still run.
func TestHeldBatchPassesWaitingOnes(t *testing.T) {
	for shard, key := range map[uint32]string{First: "b", First + 1: "a"} {
		withCluster(t, rules.Newest, func(t *testing.T, c cluster) {
			const number, callsPerService = 1, 512
			follower := c[0]
			f := follower.fw.Of(shard)
			if _, _, err := f.askHold(t.Context(), number); err != nil {
				t.Fatal(err)
			}
			var clients sync.WaitGroup
			defer clients.Wait()
			for range maxForwarded {
				clients.Go(func() { // Waited for above.
					if err := follower.fw.Sessions().Do(unit("INCR", key)); err != nil {
						t.Error(err)
					}
				})
			}
			if time.Sleep(10 * latency); len(follower.fw.inFlight) < maxForwarded {
				t.Fatal("the batches do not wait")
			}
			for range callsPerService {
				clients.Go(func() {
					if _, _, err := f.askHold(t.Context(), number+2); err == nil {
						t.Error("two operations have the lock")
					}
				})
			}
			synctest.Wait()
			u, began := unit("FLUSHALL"), time.Now()
			u.Held = number
			if err := f.doHeld(u); err != nil || time.Since(began) > time.Second {
				t.Errorf("shard %d, after %v: %v", shard, time.Since(began), err)
			}
			time.Sleep(2 * holdAttemptTimeout)
			c.primaryOf(key).fw.Of(shard).releaseHold(number)
		})
	}
}

// TestRenewalPassesWaitingBatches would deadlock if a renewal needed one of their places.
func TestRenewalPassesWaitingBatches(t *testing.T) {
	withPrimary(t, func(t *testing.T, follower, _ *fakeNode) {
		for range maxForwarded {
			follower.fw.inFlight <- struct{}{}
		}
		u := unit("LEASE", "RENEW", "lock", "1")
		u.Ops[0].Cmd = fsm.CommandOf("LEASE RENEW")
		if err := follower.fw.Group().Do(u); err != nil || !hasPrefix(u.Reply.Buf, "-LEASELOST") {
			t.Errorf("%q, %v", u.Reply.Buf, err)
		}
	})
}
