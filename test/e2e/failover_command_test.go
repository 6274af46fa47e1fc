package e2e

import (
	"fmt"
	"net"
	"strings"
	"testing"
)

// TestFailoverAtStaleNode sends FAILOVER to a node that has missed the previous failover, and
// therefore takes the target for the primary.
func TestFailoverAtStaleNode(t *testing.T) {
	t.Parallel()
	c := startTogether(t)
	command := func(to int) []string {
		host, port, err := net.SplitHostPort(c.Addr(to))
		must(t, err)
		return []string{"FAILOVER", "TO", host, port}
	}
	await := func(primary, asked int) {
		t.Helper()
		eventually(t, "the failover ends", func() error {
			for _, want := range []struct {
				node int
				text string
			}{{primary, "group1:state=leader,serving=true"}, {asked, "master_failover_state:no-failover"}} {
				if info := text(t, c.Addr(want.node), "INFO", "quorate", "replication"); !strings.Contains(info, want.text) {
					return fmt.Errorf("node %d: %s", want.node, info)
				}
			}
			return nil
		})
	}
	first := leaderOf(t, c)
	second, stale := (first+1)%c.Len(), (first+2)%c.Len()
	conn := dialed(t, c, stale)
	for range 5 { // After a pause, the node reads the command and Raft's messages in any order.
		say(t, conn, "SET", "key", "value")
		pause(t, c, stale)
		say(t, dialed(t, c, first), command(second)...)
		await(second, first)
		conn.Send(command(first)...)
		must(t, conn.Flush())
		resume(t, c, stale)
		receives(t, conn, "FAILOVER back to the previous primary", "+OK\r\n")
		if t.Failed() {
			return
		}
		await(first, stale)
	}
}
