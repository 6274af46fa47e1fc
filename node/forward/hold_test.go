package forward

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/fsm"
)

// TestHeldBatchPassesWaitingOnes fills all places for forwarded batches with ones that wait for a pause
// to end. The command that has asked for the pause must still run.
func TestHeldBatchPassesWaitingOnes(t *testing.T) {
	withPrimary(t, func(t *testing.T, follower, primary *fakeNode) {
		const number = 1
		f := follower.fw.Group()
		if _, _, err := f.askHold(t.Context(), number); err != nil {
			t.Fatal(err)
		}
		var clients sync.WaitGroup
		defer clients.Wait()
		for range maxForwarded {
			clients.Go(func() { // Waited for above.
				if err := follower.fw.Sessions().Do(unit("INCR", "n")); err != nil {
					t.Error(err)
				}
			})
		}
		if synctest.Wait(); len(follower.fw.inFlight) < maxForwarded {
			t.Fatal("the batches do not wait")
		}
		u, began := unit("FLUSHALL"), time.Now()
		u.Held = number
		if err := f.doHeld(u); err != nil || time.Since(began) > time.Second {
			t.Errorf("after %v: %v", time.Since(began), err)
		}
		primary.fw.Group().releaseHold(number)
	})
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
