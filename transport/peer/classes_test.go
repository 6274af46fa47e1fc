package peer

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/transport/peer/simnet"
)

// Calls that wait must not keep out the call that would release them.
func TestWaitingCallsFillOnlyTheirClass(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := simnet.New(1)
		a, b := open(t, n, "a"), open(t, n, "b")
		defer a.Close()
		defer b.Close()
		release := make(chan struct{})
		serve := func(_ context.Context, _ string, req []byte) ([]byte, error) {
			if string(req) == "wait" {
				<-release
			}
			return nil, nil
		}
		b.Handle(200, serve)
		b.Handle(201, serve)
		b.Classify(200, func(req []byte) byte { return req[0] })
		call := func(service byte, req string) error {
			_, err := a.Call(t.Context(), nodeID("b"), "b:17001", service, []byte(req))
			return err
		}
		for range maxRunning {
			a.Go(nodeID("b"), "b:17001", 200, []byte("wait"), time.Minute, func([]byte, error) {})
		}
		time.Sleep(time.Second)
		if err := call(200, "w"); !errors.Is(err, ErrNotDelivered) {
			t.Errorf("a call in the full class returned %v", err)
		}
		if err := errors.Join(call(200, "x"), call(201, "w")); err != nil {
			t.Errorf("a call in another class returned %v", err)
		}
		close(release)
		time.Sleep(time.Second)
		if err := call(200, "w"); err != nil {
			t.Errorf("a call after the wait returned %v", err)
		}
	})
}
