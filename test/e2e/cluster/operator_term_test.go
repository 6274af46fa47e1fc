package cluster

import (
	"regexp"
	"strings"
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/simulation"
	"github.com/quorate/quorate/test/wire"
)

// TestOperatorTerm checks that an operator with a stale term cannot change the server, whichever
// nodes it and its successor are connected to.
func TestOperatorTerm(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		c := harness.New(t, harness.Options{Kind: harness.Quorate{Plain: true}, Loopback: true})
		answer := func(conn *wire.Conn, want string, args ...string) {
			t.Helper()
			if r, err := conn.Do(args...); err != nil || !strings.HasPrefix(string(r.Raw), want) {
				t.Errorf("%s: %q, %v, not %q", strings.Join(args, " "), r.Raw, err, want)
			}
		}
		old := make([]*wire.Conn, c.Len())
		for i := range old {
			old[i] = e2e.Dial(t, c.Addr(i), e2e.ReplyTimeout)
			answer(old[i], "+OK", "CLIENT", "OPERATOR-TERM", "7")
			answer(old[i], "+OK", "CONFIG", "SET", "maxmemory", "100mb")
		}
		answer(old[0], "+OK", "ACL", "SETUSER", "app", "on", ">a", "+@all", "-@admin", "~*")
		next := e2e.Dial(t, c.Addr(1), e2e.ReplyTimeout)
		answer(next, ":7\r\n", "CLIENT", "OPERATOR-TERM")
		answer(next, "+OK", "CLIENT", "OPERATOR-TERM", "8")
		const stale = "-STALETERM nothing was changed: this connection has operator term 7, and term 8 has begun\r\n"
		third, err := e2e.InfoOf(c.Addr(2), "quorate", "node_id")
		e2e.Must(t, err)
		for _, conn := range old {
			answer(conn, stale, "CONFIG", "SET", "maxmemory", "200mb")
			answer(conn, stale, "CONFIG", "SET", "maxclients", "100") // a node-local setting
			answer(conn, stale, "CONFIG", "SET", "quorate-feature-level", "4")
			answer(conn, stale, "ACL", "SETUSER", "app", "off")
			answer(conn, stale, "CLUSTER", "MIGRATION", "SHARDS", "2")
			answer(conn, stale, "CLUSTER", "DRAIN", third, "REMOVE")
			answer(conn, stale, "FAILOVER")
			answer(conn, stale, "CLIENT", "OPERATOR-TERM", "7")
			answer(conn, ":8\r\n", "CLIENT", "OPERATOR-TERM")
			answer(conn, "+OK", "SET", "k", "1") // Terms do not apply to data.
		}
		answer(next, "*2\r\n$9\r\nmaxmemory\r\n$9\r\n104857600\r\n", "CONFIG", "GET", "maxmemory")
		answer(next, "+OK", "CONFIG", "SET", "maxmemory", "300mb")
		// A connection without a term is not checked.
		answer(e2e.Dial(t, c.Addr(0), e2e.ReplyTimeout), "+OK", "CONFIG", "SET", "maxmemory", "0")
		app := e2e.AwaitConn(t, c.Addr(0), []string{"AUTH", "app", "a"}, "PING")
		answer(app, "-NOPERM only users who may run CONFIG SET", "CLIENT", "OPERATOR-TERM", "9")
		answer(next, "+OK", "ACL", "SETUSER", "app", "+config|get")
		// File paths are hidden from users who cannot change the server.
		for _, args := range [][]string{{"CONFIG", "GET", "*"}, {"INFO", "server"}} {
			mine, err := next.Do(args...)
			e2e.Must(t, err)
			theirs, err := app.Do(args...)
			e2e.Must(t, err)
			path := regexp.MustCompile(`(:|\n)/`) // a field, or a value
			if !path.Match(mine.Raw) || path.Match(theirs.Raw) {
				t.Errorf("%s shows a client %q", strings.Join(args, " "), theirs.Raw)
			}
		}
		for _, wrong := range []string{"0", "-1", "x", "9223372036854775808"} {
			answer(next, "-ERR an operator term must be a positive integer", "CLIENT", "OPERATOR-TERM", wrong)
		}

		alone := e2e.StartStandalone(t)
		answer(e2e.Dial(t, alone.Addr(0), e2e.ReplyTimeout), "-ERR a single server cannot store an operator term", "CLIENT", "OPERATOR-TERM", "1")
		held := harness.New(t, harness.Options{Kind: harness.Quorate{Plain: true}, Nodes: 1, Loopback: true, Args: []string{"--quorate-feature-level", "3"}})
		answer(e2e.Dial(t, held.Addr(0), e2e.ReplyTimeout), "-ERR CLIENT OPERATOR-TERM needs feature level 4, and this server is at 3", "CLIENT", "OPERATOR-TERM", "1")
	})
}
