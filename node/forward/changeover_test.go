package forward

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func TestChangeoverDelaysConcurrentWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // The clock stands still.
		all := make([]changeover, 1<<21)
		for i := range all {
			all[i].enabled.Store(true)
			all[i].admit(true)
		}
		var writers sync.WaitGroup
		for range 4 {
			writers.Go(func() { // Waited for below.
				for i := range all {
					if all[i].admit(false) {
						t.Error("a write is not delayed")
						return
					}
				}
			})
		}
		writers.Wait()
	})
}

// TestTransferFinishesWrites checks that a planned change of primary begins only when no write is running,
// and that none starts until the change has failed or has been announced.
func TestTransferFinishesWrites(t *testing.T) {
	for _, moved := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			var c changeover
			c.enabled.Store(true)
			c.admit(true)
			prepared := make(chan func(bool), 1)
			go func() { prepared <- c.prepare(t.Context()) }() // It ends with the write below.
			if time.Sleep(finishTimeout / 2); len(prepared) > 0 {
				t.Error("the transfer begins during a write")
			}
			if c.admit(true) {
				t.Error("a write begins while the transfer waits")
			}
			c.running.Add(-1)
			done := <-prepared
			if c.admit(true) {
				t.Error("a write begins during the transfer")
			}
			if done(moved); c.admit(!moved) == moved {
				t.Errorf("the role has moved: %t; writes are held: %t", moved, !moved)
			}
		})
	}
}

// TestHoldGrowsWithDistance checks that writes wait until a distant successor can have been announced.
func TestHoldGrowsWithDistance(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const trip = 200 * time.Millisecond
		c := changeover{distance: func() time.Duration { return trip }}
		c.enabled.Store(true)
		c.admit(true)
		began := time.Now()
		c.prepare(t.Context())(true) // The admitted write never ends.
		if took := time.Since(began); took < 10*trip {
			t.Errorf("the writes in progress have %v", took)
		}
		if time.Sleep(announceDelay + 5*trip); c.admit(false) {
			t.Error("a write begins before the announcement")
		}
		if time.Sleep(2 * trip); !c.admit(false) {
			t.Error("writes are still held")
		}
	})
}
