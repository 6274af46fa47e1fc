package cluster

import (
	"fmt"
	"net"
	"strings"
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
)

// TestFailoverAtStaleNode sends FAILOVER to a node that has missed the previous failover, and
// therefore takes the target for the primary.
func TestFailoverAtStaleNode(t *testing.T) {
	t.Parallel()
	c := e2e.StartPlainNodes(t)
	command := func(to int) []string {
		host, port, err := net.SplitHostPort(c.Addr(to))
		e2e.Must(t, err)
		return []string{"FAILOVER", "TO", host, port}
	}
	await := func(primary, asked int) {
		t.Helper()
		e2e.Eventually(t, "the failover ends", func() error {
			for _, want := range []struct {
				node int
				text string
			}{{primary, "group1:state=leader,serving=true"}, {asked, "master_failover_state:no-failover"}} {
				if info := e2e.Text(t, c.Addr(want.node), "INFO", "quorate", "replication"); !strings.Contains(info, want.text) {
					return fmt.Errorf("node %d: %s", want.node, info)
				}
			}
			return nil
		})
	}
	first := e2e.LeaderOf(t, c)
	second, stale := (first+1)%c.Len(), (first+2)%c.Len()
	conn := e2e.DialNode(t, c, stale)
	for range 5 { // After a pause, the node reads the command and Raft's messages in any order.
		e2e.Do(t, conn, "SET", "key", "value")
		e2e.Pause(t, c, stale)
		e2e.Do(t, e2e.DialNode(t, c, first), command(second)...)
		await(second, first)
		conn.Send(command(first)...)
		e2e.Must(t, conn.Flush())
		e2e.Resume(t, c, stale)
		e2e.ExpectReply(t, conn, "FAILOVER back to the previous primary", "+OK\r\n")
		if t.Failed() {
			return
		}
		await(first, stale)
	}
}
