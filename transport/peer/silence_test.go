package peer

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/transport/peer/simnet"
)

// TestRetriesDoNotHideSilence covers large requests that keep disappearing into the buffer of a dead
// connection, as Raft's do. A call without a deadline of its own must still end.
func TestRetriesDoNotHideSilence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const service, stall = 200, 4 * time.Second
		network := simnet.New(1)
		open := func(name string) *Mux {
			m, err := Open(Options{Addr: name + ":1", NodeID: name, ClusterID: func() string { return "x" },
				Network: network.Host(name), StallTimeout: stall})
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { m.Close() })
			return m
		}
		a := open("a")
		open("b").Handle(service, func(context.Context, string, []byte) ([]byte, error) { return nil, nil })
		if _, err := a.Call(t.Context(), "b", "b:1", service, nil); err != nil {
			t.Fatal(err)
		}
		network.Cut("a", "b")
		ended := make(chan error, 1)
		a.Go("b", "b:1", service, nil, time.Hour, func(_ []byte, err error) { ended <- err })
		for range 4 {
			a.Go("b", "b:1", service, make([]byte, 256<<10), time.Second, func([]byte, error) {})
			time.Sleep(stall * 3 / 4)
		}
		if len(ended) == 0 {
			t.Error("the call is still waiting")
		}
	})
}
