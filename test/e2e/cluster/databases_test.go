package cluster

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/simulation"
	"github.com/quorate/quorate/test/wire"
)

// TestClusterDatabases checks that the keys of all databases migrate with their slots and survive a
// node failure, and that keyless commands use the selected database.
func TestClusterDatabases(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		const databases, keys = 3, 20
		c := harness.New(t, harness.Options{Kind: harness.Quorate{Cluster: true}, Loopback: true, Args: []string{"--cluster-databases", strconv.Itoa(databases)}})
		conns := map[string]*wire.Conn{}
		at := func(addr string, db int, args ...string) (string, error) {
			if conns[addr] == nil {
				conns[addr] = e2e.Dial(t, addr, e2e.ReplyTimeout)
			}
			if _, err := conns[addr].Do("SELECT", strconv.Itoa(db)); err != nil {
				delete(conns, addr)
				return "", err
			}
			r, err := conns[addr].Do(args...)
			if err != nil {
				delete(conns, addr)
			}
			return string(r.Raw), err
		}
		says := func(want string, db int, args ...string) {
			t.Helper()
			e2e.Eventually(t, strings.Join(args, " "), func() (err error) {
				got := ""
				for i := range c.Len() {
					if !c.Node(i).Running() {
						continue
					}
					if got, err = at(c.Addr(i), db, args...); got == want {
						return nil
					}
				}
				return fmt.Errorf("database %d says %q, %w", db, got, err)
			})
		}
		check := func() {
			t.Helper()
			for i := range keys {
				for db := range databases {
					says(fmt.Sprintf("$1\r\n%d\r\n", db), db, "GET", fmt.Sprint("k", i))
				}
			}
		}
		for i := range keys {
			for db := range databases {
				says("+OK\r\n", db, "SET", fmt.Sprint("k", i), strconv.Itoa(db))
			}
		}
		check()
		says("-ERR SWAPDB is not allowed in cluster mode\r\n", 0, "SWAPDB", "0", "1")
		says("-ERR DB index is out of range\r\n", 0, "MOVE", "k1", strconv.Itoa(databases))
		says(":0\r\n", 0, "MOVE", "k1", "1")
		says(":1\r\n", 0, "COPY", "k1", "{k1}copy", "DB", "2")
		says("$1\r\n0\r\n", 2, "GET", "{k1}copy")
		says(":1\r\n", 2, "DEL", "{k1}copy")

		moveEnds(t, c, importSlots(t, c, 1))
		check()
		e2e.Must(t, c.Kill(0))
		check()
		e2e.Must(t, c.Restart(0))
		e2e.Must(t, c.WaitReady(t.Context()))
		e2e.Must(t, c.WaitSettled(t.Context())) // FLUSHDB covers only the shards that a node leads.

		total := 0
		for i := range c.Len() {
			var r string
			// Use a new connection, because the node may have restarted.
			e2e.Eventually(t, "DBSIZE", func() (err error) {
				r, err = at(c.Addr(i), 1, "DBSIZE")
				return err
			})
			n, isNumber := strings.CutPrefix(strings.TrimSpace(r), ":")
			size, bad := strconv.Atoi(n)
			if !isNumber || bad != nil {
				t.Fatalf("DBSIZE: %q", r)
			}
			total += size
		}
		if total < keys {
			t.Errorf("the nodes count %d keys in database 1, of %d", total, keys)
		}
		for i := range c.Len() {
			if _, err := at(c.Addr(i), 1, "FLUSHDB"); err != nil {
				t.Error(err)
			}
		}
		says("$-1\r\n", 1, "GET", "k1")
		says("$1\r\n2\r\n", 2, "GET", "k1")
	})
}
