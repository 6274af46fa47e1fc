package clients

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/quorate/quorate/test/flaky"
	"github.com/quorate/quorate/test/harness"
)

// TestGoRedisThroughUpgrade replaces the first release by this build, node by node, and then restarts all nodes once more,
// while a client library with its default settings reads and writes: it shows no error.
func TestGoRedisThroughUpgrade(t *testing.T) {
	old, err := harness.Released()
	if errors.Is(err, harness.ErrNoHistory) {
		t.Skip(err)
	}
	if err != nil {
		t.Fatal(err)
	}
	current, err := harness.Binary()
	if err != nil {
		t.Fatal(err)
	}
	c := harness.New(t, harness.Options{Binary: old, Loopback: true})
	if err := c.WaitSettled(t.Context()); err != nil {
		t.Fatal(err)
	}
	client := redis.NewClusterClient(&redis.ClusterOptions{Addrs: c.Addrs()})
	defer client.Close()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	var done atomic.Int64
	var wg sync.WaitGroup
	for writer := range 8 {
		// Ends with ctx or the first error; waited for below.
		wg.Go(func() {
			for n := 1; ctx.Err() == nil; n++ {
				key := fmt.Sprintf("upgrade:%d:%d", writer, n%100)
				err := client.Set(t.Context(), key, n, 0).Err()
				if err == nil {
					var got int
					if got, err = client.Get(t.Context(), key).Int(); err == nil && got != n {
						err = fmt.Errorf("%s is %d, want %d", key, got, n)
					}
				}
				if err != nil {
					t.Errorf("writer %d: %v", writer, err)
					return
				}
				done.Add(1)
			}
		})
	}
	for _, args := range [][]string{{"--quorate-spread-leaders-after", "0", "--quorate-feature-level", "1"}, {"--quorate-spread-leaders-after", "0"}} {
		for i := range c.Len() {
			if err := c.Terminate(i); err != nil {
				t.Fatal(err)
			}
			c.Node(i).SetBinary(current)
			c.Node(i).SetArgs(args...)
			if err := errors.Join(c.Node(i).Start(), c.WaitReady(t.Context()), c.WaitSettled(t.Context())); err != nil {
				t.Fatal(err)
			}
		}
	}
	stop()
	wg.Wait()
	t.Logf("%d writes and reads", done.Load())
	if done.Load() < 1000 {
		flaky.Errorf(t, "too few to prove anything")
	}
}
