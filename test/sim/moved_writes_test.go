package sim

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/slots/hashslot"
	"github.com/quorate/quorate/test/flaky"
	"github.com/quorate/quorate/test/seeds"
)

// TestMovedWhileWritten has a client count without a pause while the counter's slot goes from group to group: no increment is lost and
// none comes twice.
func TestMovedWhileWritten(t *testing.T) {
	seed := seeds.New(t)
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, seed, nil)
		defer c.close()
		c.movable()
		c.settledLeaders()
		c.timed()
		const key = "counter"
		stop, counted := make(chan struct{}), make(chan int)
		go func() { // ends with stop, or a wrong answer
			n := 0
			for at := 0; ; {
				select {
				case <-stop:
					counted <- n
					return
				default:
				}
				reply, redirected, err := do(c.nodeAt(at), "INCR", key)
				if redirected || err != nil { // nothing fails here: who gets an error is at the wrong node
					at = (at + 1) % len(c.members)
					time.Sleep(hopTime)
					continue
				}
				if n++; reply != fmt.Sprintf(":%d\r\n", n) {
					t.Errorf("increment %d is answered with %q", n, reply)
					<-stop
					counted <- n
					return
				}
			}
		}()
		slot := int(hashslot.Of([]byte(key)))
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		for i := range 6 {
			time.Sleep(100 * time.Millisecond)
			id, err := c.nodeAt(0).Slots.MoveSlots(ctx, c.nodeAt(i%3).ID(), []slots.Range{{First: slot, Last: slot}}, 0)
			if err == nil {
				err = c.nodeAt(0).Slots.AwaitMove(ctx, id)
			}
			if err != nil {
				t.Errorf("move %d: %v", i, err)
			}
		}
		close(stop)
		if n := <-counted; n < 100 {
			flaky.Errorf(t, "%d increments only", n)
		}
	})
}
