package peer

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/transport/peer/simnet"
)

// TestBurstOfLargeResponses completes more responses at once than the outbox may hold.
func TestBurstOfLargeResponses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := simnet.New(1)
		n.SetDelay("b", "a", time.Millisecond, 0)
		a, b := open(t, n, "a"), open(t, n, "b", func(o *Options) { o.MaxFrame = 2 << 20 })
		defer a.Close()
		defer b.Close()
		response := make([]byte, 1<<20)
		b.Handle(echo, func(context.Context, string, []byte) ([]byte, error) { return response, nil })
		var callers sync.WaitGroup
		for range 40 {
			callers.Go(func() {
				if got, err := a.Call(t.Context(), nodeID("b"), "b:17001", echo, nil); len(got) != len(response) {
					t.Errorf("%d bytes, %v", len(got), err)
				}
			})
		}
		callers.Wait()
	})
}
