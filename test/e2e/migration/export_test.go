package migration

import (
	"errors"
	"testing"
	"time"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
)

// TestMoveBack makes redis-server a replica of a follower in a three-node server. Replication
// resumes automatically after a failover and after that node stops, and the data is equal.
func TestMoveBack(t *testing.T) {
	t.Parallel()
	mb := *movingMB
	c := e2e.StartLoopbackPlainNodes(t)
	fillMixed(t, c.Addr(0), mb)
	clients := startClients(t, c.Addr(0))
	leader := e2e.LeaderOf(t, c)
	source := (leader + 1) % 3
	back := stock(t, "--enable-debug-command", "yes")
	e2e.Text(t, back, "SET", "old", "1")
	began := time.Now()
	if got := replicaOf(t, back, c.Addr(source)); got != "OK" {
		t.Fatal(got)
	}
	up := func(s string) bool { return s == "up" }
	waitLong(t, mb, "the replica follows", e2e.ReplicationFieldIs(back, "master_link_status", up))
	t.Logf("the replica follows after %v", time.Since(began).Round(time.Millisecond))

	e2e.Must(t, c.Kill(leader))
	clients.move(c.Addr(source))
	before := clients.writes.Load()
	e2e.Eventually(t, "clients write after the failover", func() error {
		if clients.writes.Load() < before+100 {
			return errors.New("they don't")
		}
		return nil
	})
	e2e.Must(t, c.Restart(leader))
	waitLong(t, mb, "the replica follows after the failover", e2e.ReplicationFieldIs(back, "master_link_status", up))
	e2e.Must(t, c.Kill(source))
	e2e.Must(t, c.Restart(source))

	clients.stop()
	addr := c.Addr(source)
	waitLong(t, mb, "the data is equal", func() error {
		if err := e2e.ReplicationFieldIs(back, "master_link_status", up)(); err != nil {
			return err
		}
		end, err := e2e.InfoOf(addr, "replication", "master_repl_offset")
		if err != nil {
			return err
		}
		if err := e2e.ReplicationFieldIs(back, "slave_repl_offset", func(s string) bool { return s == end })(); err != nil {
			return err
		}
		if e2e.Digest(t, addr) != e2e.Digest(t, back) {
			return errors.New("the data differs")
		}
		return nil
	})
	e2e.Text(t, back, "REPLICAOF", "NO", "ONE")
	clients.check(back)
}
