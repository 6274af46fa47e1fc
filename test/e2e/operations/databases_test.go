package operations

import (
	"fmt"
	"strings"
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/simulation"
)

// TestNumberOfDatabasesChanges restarts a server with more or fewer databases. Log entries keep
// their original effect, and the keys of removed databases reappear when the number is raised
// again.
func TestNumberOfDatabasesChanges(t *testing.T) {
	t.Parallel()
	addr, p := e2e.NewNode(t)
	start := func(databases string) {
		t.Helper()
		e2e.Must(t, p.Kill())
		p.SetArgs("--databases", databases)
		e2e.Must(t, p.Start())
		e2e.AwaitConn(t, addr, nil, "SET", "there", "1")
	}
	says := func(want string, args ...string) {
		t.Helper()
		if got, err := e2e.Ask(addr, args...); string(got.Raw) != want {
			t.Errorf("%q: %q, %v, not %q", args, got.Raw, err, want)
		}
	}
	start("1")
	says("+OK\r\n", "SET", "k", "v")
	says("-ERR DB index is out of range\r\n", "MOVE", "k", "5")
	says("-ERR DB index is out of range\r\n", "COPY", "k", "l", "DB", "5")
	says("-ERR DB index is out of range\r\n", "SWAPDB", "0", "5")
	says("$28\r\nERR DB index is out of range\r\n", "EVAL", "redis.call('set','s',1) return redis.pcall('select',5).err", "0")
	start("16")
	says("$1\r\nv\r\n", "GET", "k")
	says(":1\r\n", "MOVE", "k", "5")
	says(":1\r\n", "COPY", "s", "s", "DB", "9")
	says("+OK\r\n", "EVAL", "redis.call('set','s',2) return redis.call('select',5)", "0")
	start("4")
	says("-ERR DB index is out of range\r\n", "SWAPDB", "0", "5")
	says("-ERR DB index is out of range\r\n", "MOVE", "s", "5")
	start("16")
	e2e.Must(t, p.Stop(e2e.Timeout)) // This may take a snapshot.
	start("2")
	start("16")
	says("+OK\r\n", "SWAPDB", "0", "5")
	says("$1\r\nv\r\n", "GET", "k")
	says("+OK\r\n", "SWAPDB", "0", "9")
	says("$1\r\n1\r\n", "GET", "s")
	start("2")
	says("+OK\r\n", "FLUSHALL")
	start("16")
	if info := e2e.Text(t, addr, "INFO", "keyspace"); strings.Count(info, "db") != 1 || !strings.Contains(info, "db0:keys=1,") {
		t.Errorf("behind FLUSHALL: %s", info)
	}
}

// TestNodesWithOtherNumbersOfDatabases checks that the leader's number of databases determines the
// effect of a command on all replicas.
func TestNodesWithOtherNumbersOfDatabases(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		c := harness.New(t, harness.Options{Kind: harness.Quorate{Plain: true}, Loopback: true})
		for i, databases := range []string{"1", "16", "4"} {
			e2e.Must(t, c.Terminate(i))
			c.Node(i).SetArgs("--databases", databases)
			e2e.Must(t, c.Restart(i))
			e2e.Must(t, c.WaitReady(t.Context()))
		}
		conn := e2e.Dial(t, c.Addr(1), e2e.ReplyTimeout)
		for _, line := range []string{"SELECT 12", "SET k v", "SET l v EX 1000", "SELECT 0", "SET m v"} {
			e2e.Do(t, conn, strings.Fields(line)...)
		}
		// Check through the node that can select the database, whether or not it leads.
		check := func() {
			t.Helper()
			e2e.Eventually(t, "keys in database 12", func() error {
				conn := e2e.Dial(t, c.Addr(1), e2e.ReplyTimeout)
				for _, step := range [][2]string{{"select 12", "+OK\r\n"}, {"get k", "$1\r\nv\r\n"}, {"get l", "$1\r\nv\r\n"}} {
					if r, err := conn.Do(strings.Fields(step[0])...); string(r.Raw) != step[1] {
						return fmt.Errorf("%s: %q, %w, not %q", step[0], r.Raw, err, step[1])
					}
				}
				return nil
			})
		}
		for i := range c.Len() { // Each restart moves the leadership.
			e2e.Must(t, c.Kill(i))
			e2e.Eventually(t, "the others serve", func() error { _, err := e2e.Ask(c.Addr((i+1)%c.Len()), "SET", "x", "1"); return err })
			// The result depends on which node leads.
			_, _ = e2e.Ask(c.Addr((i+1)%c.Len()), "MOVE", "x", "12")
			if i != 1 {
				check()
			}
			e2e.Must(t, c.Restart(i))
			e2e.Must(t, c.WaitReady(t.Context()))
		}
		for i := range c.Len() {
			if !c.Node(i).Running() {
				t.Errorf("node %d has stopped:\n%s", i, c.Node(i).LogTail(20))
			}
		}
		check()
	})
}
