package transport

import (
	"fmt"
	"strings"
	"testing"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm"
)

// TestMigrateInTransaction checks that a transaction either has the result that it has in Redis, or
// is refused without any effect.
func TestMigrateInTransaction(t *testing.T) {
	const refused = "-" + errUsedAfterMigrate + "\r\n"
	for _, tc := range []struct {
		commands       []string // "-> " stands for the start of a MIGRATE.
		reply          string
		source, target string // The value of k afterwards, if it exists.
	}{
		{[]string{"-> k 0 5000", "SET k 2"}, refused, "1", ""},
		{[]string{"-> k 0 5000 COPY", "DEL k"}, refused, "1", ""},
		{[]string{"-> k 0 5000", "GET k"}, refused, "1", ""},
		{[]string{"-> k 0 5000", "DBSIZE"}, refused, "1", ""},
		{[]string{"-> k 0 5000 COPY", "FLUSHALL"}, refused, "1", ""},
		{[]string{"-> k 0 5000 COPY", "EVAL return 1 k"}, refused, "1", ""},
		{[]string{"-> k 0 5000", "-> k 0 5000 COPY", "GET k"}, refused, "1", ""},
		{[]string{"-> k 0 5000", "SELECT 1", "SET k 2", "MOVE k 0"}, refused, "1", ""},
		{[]string{"-> k 0 5000 COPY", "COPY other k REPLACE"}, refused, "1", ""},
		{[]string{"-> k 0 5000 COPY", "COPY k other"}, "*2\r\n+OK\r\n:1\r\n", "1", "1"},
		{[]string{"-> k 0 5000", "SELECT 1", "SET k 2", "SELECT 0"}, "*4\r\n+OK\r\n+OK\r\n+OK\r\n+OK\r\n", "", "1"},
		{[]string{"SET k 2", "-> k 0 5000"}, "*2\r\n+OK\r\n+OK\r\n", "", "2"},
		{[]string{"-> k 0 5000", "SET other 2"}, "*2\r\n+OK\r\n+OK\r\n", "", "1"},
		{[]string{"-> k 0 5000 COPY", "STRLEN k"}, "*2\r\n+OK\r\n:1\r\n", "1", "1"},
		{[]string{"-> k 0 5000 COPY", "DBSIZE"}, "*2\r\n+OK\r\n:1\r\n", "1", "1"},
	} {
		t.Run(strings.Join(tc.commands, ","), func(t *testing.T) {
			_, _, from := plainServer(t)
			_, _, to := plainServer(t)
			source, target := dial(t, from), dial(t, to)
			source.do("SET k 1", "+OK\r\n")
			source.do("MULTI", "+OK\r\n")
			for _, c := range tc.commands {
				source.do(strings.Replace(c, "->", "MIGRATE "+strings.Replace(to, ":", " ", 1), 1), "+QUEUED\r\n")
			}
			source.do("EXEC", tc.reply)
			reply := func(value string) string {
				if value == "" {
					return "$-1\r\n"
				}
				return fmt.Sprintf("$%d\r\n%s\r\n", len(value), value)
			}
			source.do("GET k", reply(tc.source))
			target.do("GET k", reply(tc.target))
		})
	}
}

// TestQueryAfterMigrate checks a query that becomes a data command in a transaction that writes.
func TestQueryAfterMigrate(t *testing.T) {
	query := &Command{
		Spec:    command.Spec{Name: "TS.QUERYINDEX", Arity: -2},
		Run:     func(s *Session, _ [][]byte) { s.Array(0) },
		Isolate: func(*Session) (func() error, error) { return func() error { return nil }, nil },
		InShard: func() error { return nil },
	}
	_, from := startServer(t, Options{Router: plainRouter{newFakeGroup(fsm.Options{})}, Table: NewTable(query)})
	_, _, to := plainServer(t)
	c := dial(t, from)
	c.do("MULTI", "+OK\r\n")
	c.do("MIGRATE "+strings.Replace(to, ":", " ", 1)+" k 0 5000", "+QUEUED\r\n")
	c.do("TS.QUERYINDEX a=b", "+QUEUED\r\n")
	c.do("EXEC", "-"+errUsedAfterMigrate+"\r\n")
}
