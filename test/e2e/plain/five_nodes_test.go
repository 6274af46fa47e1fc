package plain

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/simulation"
	"github.com/quorate/quorate/test/wire"
)

// TestFivePlainNodes connects clients to the last two of five nodes, makes each of those the
// leader, and kills two others. Sessions and their blocked commands survive.
func TestFivePlainNodes(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		c := harness.New(t, harness.Options{Kind: harness.Quorate{Plain: true}, Nodes: 5})
		four, five := e2e.DialNode(t, c, 3), e2e.DialNode(t, c, 4)
		same := func(conn *wire.Conn, want string, args ...string) {
			t.Helper()
			if r := e2e.Do(t, conn, args...); string(r.Raw) != want {
				t.Errorf("%v: %q, want %q", args, r.Raw, want)
			}
		}
		sub, wait, cache := e2e.DialNode(t, c, 3), e2e.DialNode(t, c, 4), e2e.DialNode(t, c, 3)
		e2e.Do(t, sub, "SUBSCRIBE", "news")
		e2e.Do(t, cache, "HELLO", "3")
		e2e.Do(t, cache, "CLIENT", "TRACKING", "ON")
		use := func(round string) {
			t.Helper()
			same(four, "+OK\r\n", "SET", "a", round)
			same(five, fmt.Sprintf("$%d\r\n%s\r\n", len(round), round), "GET", "a")
			e2e.Do(t, cache, "GET", "a")

			same(five, "+OK\r\n", "MULTI")
			same(five, "+QUEUED\r\n", "DEL", "n")
			same(five, "+QUEUED\r\n", "INCR", "n")
			if r := e2e.Do(t, five, "EXEC"); !strings.HasSuffix(string(r.Raw), ":1\r\n") {
				t.Errorf("%s: EXEC: %q", round, r.Raw)
			}
			wait.Send("BLPOP", "queue", "0")
			e2e.Must(t, wait.Flush())
			same(four, ":1\r\n", "RPUSH", "queue", round)
			e2e.ExpectReply(t, wait, round+": BLPOP", fmt.Sprintf("*2\r\n$5\r\nqueue\r\n$%d\r\n%s\r\n", len(round), round))
			same(five, ":1\r\n", "PUBLISH", "news", round)
			e2e.ExpectReply(t, sub, round+": a message", fmt.Sprintf("*3\r\n$7\r\nmessage\r\n$4\r\nnews\r\n$%d\r\n%s\r\n", len(round), round))
			same(five, ":1\r\n", "DEL", "a")
			// A leader change may invalidate the whole cache more than once.
			if r, err := cache.Receive(); err != nil || string(r.Raw) != invalid("a") && string(r.Raw) != ">2\r\n$10\r\ninvalidate\r\n_\r\n" {
				t.Errorf("%s: what was cached: %q %v", round, r.Raw, err)
			}
		}
		use("at first")
		for _, node := range []int{3, 4} {
			if e2e.LeaderOf(t, c) != node {
				host, port, _ := strings.Cut(c.Addr(node), ":")
				e2e.Text(t, c.Addr(node), "FAILOVER", "TO", host, port)
				e2e.Eventually(t, "the node leads", func() error {
					if leader := e2e.LeaderOf(t, c); leader != node {
						return fmt.Errorf("node %d does", leader)
					}
					// The node that received FAILOVER briefly keeps enforcing it, and would undo the
					// next one.
					if info, err := e2e.Ask(c.Addr(node), "INFO", "replication"); err != nil || !strings.Contains(string(info.Str), "master_failover_state:no-failover") {
						return fmt.Errorf("the failover goes on: %v", err)
					}
					return nil
				})
			}
			use(fmt.Sprint("led by ", node))
		}
		e2e.Must(t, errors.Join(c.Kill(0), c.Kill(1)))
		use("three of five")
	})
}
