package plain

import (
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/simulation"
)

// TestPairStopped checks that REPLICAOF NO ONE promotes the replica of a stopped primary, which
// later returns as its replica. After a crash, promotion requires FORCE.
func TestPairStopped(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		c := harness.New(t, harness.Options{Kind: harness.Quorate{}, Nodes: 2})
		first, second := c.Addr(0), c.Addr(1)
		e2e.Text(t, first, "SET", "k", "v")
		e2e.ReplicaOf(t, second, first)
		awaitVoters(t, 1, first, second)
		e2e.Text(t, first, "SET", "k", "last")
		e2e.Must(t, c.Terminate(0))
		e2e.Eventually(t, "the replica is a replica", e2e.ReplicationFieldIs(second, "master_link_status", e2e.Contains("down")))
		if r, err := e2e.Ask(second, "SET", "k", "x"); err == nil || !strings.Contains(err.Error(), "READONLY") {
			t.Errorf("the replica takes writes before it is asked to: %q", r.Raw)
		}
		if r := e2e.Reply(t, second, "REPLICAOF", "NO", "ONE"); string(r.Raw) != "+OK\r\n" {
			t.Fatalf("REPLICAOF NO ONE: %q", r.Raw)
		}
		if got := e2e.Text(t, second, "GET", "k"); got != "last" {
			t.Errorf("the new primary has %q", got)
		}
		e2e.Text(t, second, "SET", "k", "after")
		e2e.Must(t, c.Restart(0))
		e2e.Eventually(t, "the former primary is a replica", e2e.ReplicationFieldIs(first, "master_link_status", e2e.Contains("up")))
		if got := e2e.Text(t, first, "GET", "k"); got != "after" {
			t.Errorf("the former primary has %q", got)
		}
		e2e.Must(t, c.Kill(1))
		if r, err := e2e.Ask(first, "REPLICAOF", "NO", "ONE"); err == nil || !strings.Contains(err.Error(), "FORCE") {
			t.Errorf("REPLICAOF NO ONE after a crash: %q %v", r.Raw, err)
		}
	})
}

// TestRestartedReplicaIsRecovered follows the advice of a replica that has restarted without its
// primary.
func TestRestartedReplicaIsRecovered(t *testing.T) {
	t.Parallel()
	c := harness.New(t, harness.Options{Kind: harness.Quorate{}, Nodes: 2})
	first, second := c.Addr(0), c.Addr(1)
	e2e.Text(t, first, "SET", "k", "v")
	e2e.ReplicaOf(t, second, first)
	awaitVoters(t, 1, first, second)
	e2e.Eventually(t, "the replica has synced", func() error {
		if !strings.Contains(c.LogTails(1000), "sync: Finished with success") {
			return errors.New("no such log line")
		}
		return nil
	})
	e2e.Must(t, c.Kill(0))
	e2e.Must(t, c.Kill(1))
	e2e.Must(t, c.Restart(1))
	e2e.Eventually(t, "the replica has started", e2e.ReplicationFieldIs(second, "quorate_role", e2e.Contains("follower")))
	if _, err := e2e.Ask(second, "REPLICAOF", "NO", "ONE", "FORCE"); err == nil || !strings.Contains(err.Error(), "quorate recover") {
		t.Fatalf("REPLICAOF NO ONE FORCE: %v", err)
	}
	e2e.Must(t, c.Terminate(1))
	e2e.MustRun(t, []string{"recover", "--dir", c.Node(1).Dir(), "--yes"})
	e2e.Must(t, c.Restart(1))
	e2e.Eventually(t, "the replica is the primary", e2e.ReplicationFieldIs(second, "quorate_role", e2e.Contains("leader")))
	if got := e2e.Text(t, second, "SET", "k", "after", "GET"); got != "v" {
		t.Errorf("the new primary has %q", got)
	}
}

// TestJoinKilled kills either server while a replica joins its primary. Neither loses its own data
// before the replica has synced, and REPLICAOF can be repeated.
func TestJoinKilled(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		for round := range e2e.Scaled(24, 2) {
			side, delay := round%2, time.Duration(round/2)*20*time.Millisecond
			if !*e2e.LongRuns {
				delay = 60 * time.Millisecond
			}
			func() {
				c, err := harness.Start(t.Context(), harness.Options{Kind: harness.Quorate{}, Nodes: 2})
				e2e.Must(t, err)
				what := fmt.Sprintf("server %d was killed after %v", side, delay)
				defer func() {
					if t.Failed() {
						t.Logf("%s:\n%s", what, c.LogTails(30))
					}
					e2e.Must(t, c.Stop())
				}()
				primary, replica := c.Addr(0), c.Addr(1)
				e2e.Text(t, primary, "SET", "k", "theirs")
				e2e.Text(t, replica, "SET", "k", "own")
				host, port, err := net.SplitHostPort(primary)
				e2e.Must(t, err)
				sent := make(chan struct{})
				go func() { // ends with the reply or the connection; waited for below
					defer close(sent)
					_, _ = e2e.Ask(replica, "REPLICAOF", host, port)
				}()
				time.Sleep(delay) // Interrupt an arbitrary step of the join.
				e2e.Must(t, c.Kill(side))
				<-sent
				e2e.Must(t, c.Restart(side))
				e2e.Eventually(t, what+": it is back", func() error { return e2e.ErrorOf(e2e.Ask(c.Addr(side), "PING")) })
				if got := e2e.Text(t, primary, "GET", "k"); got != "theirs" {
					t.Errorf("%s: the primary has %q", what, got)
				}
				e2e.Eventually(t, what+": the replica serves", func() error {
					r, err := e2e.Ask(replica, "GET", "k")
					if got := string(r.Str); err == nil && got != "own" && got != "theirs" {
						err = fmt.Errorf("it has %q", got)
					}
					return err
				})
				e2e.Eventually(t, what+": the replica joins in the end", func() error {
					if _, err := e2e.Ask(replica, "REPLICAOF", host, port); err != nil {
						return err
					}
					r, err := e2e.Ask(replica, "GET", "k")
					if err == nil && string(r.Str) != "theirs" {
						err = fmt.Errorf("it has %q", r.Str)
					}
					return err
				})
				e2e.Text(t, primary, "SET", "k", "more")
				e2e.Eventually(t, what+": it follows", func() error {
					r, err := e2e.Ask(replica, "GET", "k")
					if err == nil && string(r.Str) != "more" {
						err = fmt.Errorf("it has %q", r.Str)
					}
					return err
				})
			}()
		}
	})
}
