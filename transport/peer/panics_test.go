package peer

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"

	"github.com/quorate/quorate/internal/panics"
	"github.com/quorate/quorate/transport/peer/simnet"
)

// TestHandlerPanics checks that a panic in either kind of handler leaves the outcome open for the
// caller, and that the next call succeeds.
func TestHandlerPanics(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := simnet.New(1)
		a, b := open(t, n, "a"), open(t, n, "b")
		defer a.Close()
		defer b.Close()
		register(b)
		const ordinary, inline = 10, 11
		b.Handle(ordinary, func(context.Context, string, []byte) ([]byte, error) { panic(panics.Provoked("handler")) })
		b.HandleInline(inline, func(string, []byte, []byte) []byte { panic(panics.Provoked("inline handler")) })
		for _, service := range []byte{ordinary, inline} {
			before := panics.Count()
			_, err := a.Call(t.Context(), nodeID("b"), "b:17001", service, nil)
			if !errors.Is(err, ErrConnectionLost) || errors.Is(err, ErrNotDelivered) {
				t.Errorf("service %d: %v, want a lost connection after delivery", service, err)
			}
			if got := panics.Count() - before; got != 1 {
				t.Errorf("service %d: %d panics counted", service, got)
			}
			synctest.Wait()
			if _, err := a.Call(t.Context(), nodeID("b"), "b:17001", echo, nil); err != nil {
				t.Errorf("after service %d: %v", service, err)
			}
		}
	})
}
