package migration

import (
	"bufio"
	"bytes"
	"cmp"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/poll"
	"github.com/quorate/quorate/test/wire"
)

// startFromFile starts a new node whose data directory has one file.
func startFromFile(t *testing.T, name string, content []byte, args ...string) (string, *harness.Process) {
	t.Helper()
	addr, p := e2e.NewNode(t, args...)
	e2e.Must(t, os.MkdirAll(p.Dir(), 0o700))
	e2e.Must(t, os.WriteFile(filepath.Join(p.Dir(), name), content, 0o600))
	e2e.Must(t, p.Start())
	e2e.AwaitText(t, addr, "DBSIZE")
	return addr, p
}

func expectLogged(t *testing.T, p *harness.Process, text string, times int) {
	t.Helper()
	e2e.Eventually(t, "the log message", func() error {
		if log := p.LogTail(1000); strings.Count(log, text) != times {
			return fmt.Errorf("want %q %d times in\n%s", text, times, log)
		}
		return nil
	})
}

// followMock makes a node follow a mock primary, which serves a file and a replication stream, and
// has fixed replies to other commands.
func followMock(t *testing.T, addr, file string, stream []byte, replies map[string][]byte) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	e2e.Must(t, err)
	t.Cleanup(func() { l.Close() })
	known := map[string]string{string(respLines("PING")): "+PONG\r\n"}
	for line, reply := range replies {
		known[string(respLines(line))] = string(reply)
	}
	serve := func(conn net.Conn) {
		defer conn.Close()
		in := bufio.NewReader(conn)
		for request, err := wire.ReadRaw(in, nil); err == nil; request, err = wire.ReadRaw(in, nil) {
			if bytes.Contains(request, []byte("PSYNC")) {
				fmt.Fprintf(conn, "+FULLRESYNC %040d 0\r\n$%d\r\n%s%s", 1, len(file), file, stream)
				io.Copy(io.Discard, in)
				return
			}
			fmt.Fprint(conn, cmp.Or(known[string(request)], "-ERR unknown command\r\n"))
		}
	}
	go func() { // Ends with the listener.
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			go serve(conn) // Ends with the replica.
		}
	}()
	e2e.AwaitText(t, addr, "FT._LIST")
	e2e.ReplicaOf(t, addr, l.Addr().String())
}

// TestSearchCommandsOfOtherServers checks that FT.* commands in a replication stream or an
// append-only file define indexes, and that those that change keys count as failures.
func TestSearchCommandsOfOtherServers(t *testing.T) {
	t.Parallel()
	const file = "REDIS0010" + searchRecord + rdbTrailer
	stream := respLines("FT.CREATE flushed SCHEMA t TAG", "FLUSHALL", "FT.CREATE i SCHEMA t TAG", "FT._CREATEIFNX j SCHEMA t TAG",
		"MULTI", "FT._ALIASADDIFNX a j", "HSET k t road", "EXEC", "MULTI", "_FT.DROPINDEX i", "EXEC",
		"FT.SUGADD words bike 1", "FT.DEL i old", "SET done yes")
	check := func(t *testing.T, addr string, p *harness.Process, failure string) {
		poll.True(t, e2e.Timeout, "the last command has run", func() bool { return e2e.AwaitText(t, addr, "GET", "done") == "yes" })
		if got := e2e.Text(t, addr, "HGET", "k", "t"); got != "road" {
			t.Errorf("the transaction has written %q", got)
		}
		if got := e2e.Text(t, addr, "FT.SUGLEN", "words"); got != "1" {
			t.Errorf("there are %s suggestions", got)
		}
		for _, text := range []string{"if the other server has search indexes", failure} {
			expectLogged(t, p, text, 1)
		}
		expectIndexes(t, addr, "0 j [SCHEMA t TAG] [a]")
	}
	t.Run("append-only file", func(t *testing.T) {
		addr, p := startFromFile(t, "appendonly.aof", append([]byte(file), stream...), "--appendonly", "yes")
		check(t, addr, p, "== CRITICAL ==")
	})
	t.Run("REPLICAOF at level 7", func(t *testing.T) {
		addr, p := e2e.StartNode(t, "--quorate-feature-level", "7")
		followMock(t, addr, file, stream, nil)
		awaitReplyWith(t, addr, "GET done", "yes")
		expectLogged(t, p, "skipping the other server's FT.* commands", 1)
		expectIndexes(t, addr)
	})
	t.Run("REPLICAOF", func(t *testing.T) {
		addr, p := e2e.StartNode(t)
		mustSucceed(t, addr, "FT.CREATE early SCHEMA t TAG")
		followMock(t, addr, file, stream, nil)
		check(t, addr, p, "the data differs")
		e2e.Reply(t, addr, "REPLICAOF", "NO", "ONE")
		mustSucceed(t, addr, "FT.CREATE i SCHEMA t TAG")
	})
}
