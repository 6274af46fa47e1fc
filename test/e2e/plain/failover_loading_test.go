//go:build hooks

package plain

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/poll"
	"github.com/quorate/quorate/test/simulation"
	"github.com/quorate/quorate/test/wire"
)

// TestFailoverWhileLoading changes the first shard's primary while the client's node is still replaying the
// log of another shard. That node has been forwarding commands, and must not begin to refuse them.
func TestFailoverWhileLoading(t *testing.T) {
	for _, event := range []string{"crash", "stop", "failover"} {
		t.Run(event, func(t *testing.T) {
			simulation.Run(t, func(t *testing.T) {
				c := startShards(t, 3, 4)
				primary := e2e.LeaderOf(t, c)
				loading := (primary + 1) % 3
				writeLongLog(t, c)
				e2e.Must(t, errors.Join(c.Kill(loading), c.Restart(loading)))
				e2e.AwaitText(t, c.Addr(loading), "MSET", "{b}n", "0", "{c}n", "0")

				n := 0
				advance, stop := repeat(t, c.Addr(loading), []func(*wire.Conn) error{func(conn *wire.Conn) error {
					n++
					replies, err := sendAll(conn, "INCR {b}n", "INCR {c}n", "GET {b}n", "GET {c}n")
					if got := flat(replies...); got != fmt.Sprint(n, n, n, n) {
						return fmt.Errorf("pipeline %d got %q, %v", n, got, err)
					}
					return nil
				}})
				switch advance(); event {
				case "crash":
					e2e.Must(t, c.Kill(primary))
				case "stop":
					e2e.Must(t, c.Terminate(primary))
				case "failover":
					host, port, err := net.SplitHostPort(c.Addr(loading))
					e2e.Must(t, err)
					e2e.Text(t, c.Addr(primary), "FAILOVER", "TO", host, port)
					poll.True(t, time.Minute, "the loading node is the primary", func() bool { return e2e.LeaderOf(t, c) == loading })
				}
				advance()
				if err := stop(); err != nil {
					t.Error(err)
				}
				if loaded(c.Addr(loading)) == nil {
					t.Error("the node has finished loading too early")
				}
				e2e.Eventually(t, "the node has loaded", func() error { return loaded(c.Addr(loading)) })
			})
		})
	}
}

// loaded returns nil if a node is not loading.
func loaded(addr string) error {
	loading, err := e2e.InfoOf(addr, "persistence", "loading")
	if err == nil && loading != "0" {
		return e2e.ErrNotYet
	}
	return err
}

// TestLoadEndsWithReplica merges shards while a node is replaying the log of one that goes away. ioredis sends
// no command to a node that reports that it is loading.
func TestLoadEndsWithReplica(t *testing.T) {
	simulation.Run(t, func(t *testing.T) {
		c := startShards(t, 3, 4)
		loading := (e2e.LeaderOf(t, c) + 1) % 3
		writeLongLog(t, c)
		e2e.Must(t, errors.Join(c.Kill(loading), c.Restart(loading)))
		e2e.MustRun(t, []string{"cluster", "shards", "1", "--server", c.Addr((loading + 1) % 3)})
		e2e.Eventually(t, "the node has stopped loading", func() error { return loaded(c.Addr(loading)) })
	})
}

// writeLongLog gives the last shard a log that each node needs 14 seconds to replay after its next start.
func writeLongLog(t *testing.T, c *harness.Cluster) {
	writer := e2e.DialNode(t, c, 0)
	// A node counts as loading only while a further batch of entries waits.
	for _, key := range append(slices.Repeat([]string{"slow"}, 14), slices.Repeat([]string{"fast"}, 200)...) {
		e2e.Do(t, writer, "INCR", "{a}"+key)
	}
	e2e.Do(t, writer, "WAIT", "2", "0")
	simulation.SlowEntries("slow")
}
