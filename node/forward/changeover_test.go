package forward

import (
	"sync"
	"testing"
	"testing/synctest"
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
