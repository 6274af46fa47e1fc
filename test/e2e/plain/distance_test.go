package plain

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/poll"
	"github.com/quorate/quorate/test/simulation"
	"github.com/quorate/quorate/test/wire"
)

// These tests look for fixed time limits that are too short between distant nodes.

// startDistant starts a server with four shards and the default timeouts.
func startDistant(t *testing.T, nodes int, trip time.Duration) *harness.Cluster {
	t.Helper()
	usual := []string{"--cluster-node-timeout", "15000", "--quorate-spread-leaders-after", "300"}
	c := harness.New(t, harness.Options{Kind: harness.Quorate{Plain: true}, Nodes: nodes, Args: usual})
	e2e.Must(t, c.Divide(t.Context(), 4))
	simulation.SetRoundTrip(trip)
	return c
}

// stopCleanly stops a node, which must hand over its shards and answer its clients, and restarts it.
func stopCleanly(t *testing.T, c *harness.Cluster, node int) {
	t.Helper()
	e2e.Must(t, c.Terminate(node))
	log, err := os.ReadFile(c.Node(node).LogPath())
	e2e.Must(t, err)
	for line := range strings.Lines(string(log)) {
		if strings.Contains(line, "cannot transfer leadership") || strings.Contains(line, "closed at the time limit") {
			t.Error(line)
		}
	}
	e2e.Must(t, errors.Join(c.Restart(node), c.WaitReady(t.Context())))
}

// TestDistantQueues has many consumers wait for queues in several shards, as Sidekiq does. Its library
// gives up after five seconds more than the timeout, and a later pop would lose the job. Between
// continents, a pop during a handover can take 26 round trips, so the manual recommends ten seconds there.
func TestDistantQueues(t *testing.T) {
	limits := map[time.Duration]time.Duration{100 * time.Millisecond: 7 * time.Second, 300 * time.Millisecond: 10 * time.Second}
	for trip, limit := range limits {
		t.Run(trip.String(), func(t *testing.T) {
			simulation.Run(t, func(t *testing.T) {
				c, j := startDistant(t, 3, trip), &jobs{delivered: map[string]int{}}
				consumers := slices.Repeat([]func(*wire.Conn) error{func(conn *wire.Conn) error {
					began := time.Now()
					r, err := conn.Do("BRPOP", "{a}q", "{b}q", "{c}q", "2")
					if len(r.Elems) == 2 {
						j.count(string(r.Elems[1].Str), 1)
					}
					if took := time.Since(began); took > limit {
						t.Errorf("BRPOP takes %v", took)
					}
					return errors.Join(err, replyError(r))
				}}, 10)
				advance, stopProducers := repeat(t, c.Addr(2), []func(*wire.Conn) error{j.produce, j.produce})
				advanceFirst, stopFirst := repeat(t, c.Addr(0), consumers)
				_, stopSecond := repeat(t, c.Addr(1), consumers)
				advanceFirst()
				stopCleanly(t, c, 0)
				advance()
				_ = stopFirst() // Their connections were closed.
				e2e.Must(t, errors.Join(stopProducers(), stopSecond()))
				j.check(t, c.Addr(0))
			})
		})
	}
}

// TestOperationsBetweenContinents does an operator's routine work while clients write.
func TestOperationsBetweenContinents(t *testing.T) {
	simulation.Run(t, func(t *testing.T) {
		c, j := startDistant(t, 5, 400*time.Millisecond), &jobs{delivered: map[string]int{}}
		primary := e2e.LeaderOf(t, c)
		at := c.Addr((primary + 1) % c.Len())
		advance, stop := repeat(t, at, slices.Repeat([]func(*wire.Conn) error{j.produce}, 8))
		advance()

		stopCleanly(t, c, primary)
		primary = e2e.LeaderOf(t, c)
		e2e.Text(t, c.Addr(primary), "FAILOVER")
		poll.True(t, 10*time.Second, "the primary has changed", func() bool { return e2e.LeaderOf(t, c) != primary })
		e2e.Text(t, at, "CONFIG", "SET", "maxmemory-samples", "7")
		for _, addr := range c.Addrs() {
			if got := flat(e2e.Reply(t, addr, "CONFIG", "GET", "maxmemory-samples")); got != "maxmemory-samples 7" {
				t.Errorf("%s has %q", addr, got)
			}
		}
		for _, step := range []int{1, 2} {
			leaving := c.Addr((c.Index(at) + step) % c.Len())
			e2e.MustRun(t, []string{"cluster", "remove", leaving, "--server", at})
		}
		advance()
		if err := stop(); err != nil {
			t.Error(fmt.Errorf("a client of %s: %w", at, err))
		}
		j.check(t, at)
	})
}
