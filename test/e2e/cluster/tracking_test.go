package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/quorate/quorate/slots/hashslot"
	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/simulation"
	"github.com/quorate/quorate/test/wire"
)

// ledBy returns a key whose slot the node serves, as soon as it serves one.
func ledBy(t *testing.T, c *harness.Cluster, node int) (key string) {
	t.Helper()
	e2e.Eventually(t, "the node leads a group", func() error {
		runs, err := e2e.Leaders(c.Addr(node))
		if err != nil {
			return err
		}
		for i := range 10000 {
			key = fmt.Sprint("key", i)
			slot := int(hashslot.Of([]byte(key)))
			for run, addr := range runs {
				if run[0] <= slot && slot <= run[1] && addr == c.Addr(node) {
					return nil
				}
			}
		}
		return fmt.Errorf("node %d serves no slot", node)
	})
	return key
}

// TestTrackingEndsWithLeadership checks that a client's whole cache is invalidated when its node
// stops leading a shard, because the node can no longer report changes.
func TestTrackingEndsWithLeadership(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		c := e2e.StartCluster(t)
		e2e.Shards(t, c) // Leadership is now stable.
		key := ledBy(t, c, 0)
		conn, err := wire.Dial(context.Background(), c.Addr(0), e2e.Timeout)
		e2e.Must(t, err)
		defer conn.Close()
		for _, line := range [][]string{{"HELLO", "3"}, {"CLIENT", "TRACKING", "ON"}, {"SET", key, "v"}, {"GET", key}} {
			e2e.Do(t, conn, line...)
		}
		e2e.Must(t, c.Kill(1))
		e2e.Must(t, c.Kill(2))
		r, err := conn.Receive()
		if want := ">2\r\n$10\r\ninvalidate\r\n_\r\n"; err != nil || string(r.Raw) != want {
			t.Errorf("%q %v, want %q", r.Raw, err, want)
		}
		e2e.Eventually(t, "nothing is served", func() error {
			if r, err := e2e.Ask(c.Addr(0), "GET", key); err == nil || !strings.HasPrefix(string(r.Str), "CLUSTERDOWN") {
				return fmt.Errorf("GET without a quorum: %s %v", r.Raw, err)
			}
			return nil
		})
	})
}

// A write across shards that changes nothing must not silently end the tracking of a key.
func TestNoLoopAcrossShards(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		c := harness.New(t, harness.Options{Kind: harness.Quorate{Plain: true}, Nodes: 1})
		e2e.Must(t, c.Divide(t.Context(), 4))
		for _, key := range []string{"a", "b"} { // one of the two is in the coordinating shard
			// The last slot migration may still invalidate all keys, which proves nothing.
			e2e.Eventually(t, "the key alone is invalidated", func() error { return invalidatesAfterDel(t, c, key) })
		}
	})
}

// invalidatesAfterDel tracks a missing key with NOLOOP, deletes it across shards, and waits for its
// invalidation after another client's write. It returns an error if all keys are invalidated first.
func invalidatesAfterDel(t *testing.T, c *harness.Cluster, key string) error {
	const allKeys = "invalidate\r\n_\r\n"
	reader, writer := e2e.DialNode(t, c, 0), e2e.DialNode(t, c, 0)
	e2e.Do(t, reader, "HELLO", "3")
	e2e.Do(t, reader, "CLIENT", "TRACKING", "ON", "NOLOOP")
	var received string
	receiveUntil := func(texts ...string) {
		for !slices.ContainsFunc(texts, func(text string) bool { return strings.Contains(received, text) }) {
			r, err := reader.Receive()
			if err != nil {
				t.Fatalf("waiting for %q after %q: %v", texts, received, err)
			}
			received += string(r.Raw)
		}
	}
	reader.Send("GET", key)
	e2e.Must(t, reader.Flush())
	receiveUntil("_\r\n")
	reader.Send("DEL", "a", "b")
	e2e.Must(t, reader.Flush())
	receiveUntil(":0\r\n")
	e2e.Do(t, writer, "SET", key, "1")
	receiveUntil("invalidate\r\n*1\r\n$1\r\n"+key, allKeys)
	e2e.Do(t, writer, "DEL", key)
	if strings.Contains(received, allKeys) {
		return errors.New("all keys were invalidated")
	}
	return nil
}
