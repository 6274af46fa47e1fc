package migration

import (
	"bufio"
	"bytes"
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

// startMockPrimary serves a file and a replication stream to one replica at a time.
func startMockPrimary(t *testing.T, file string, stream []byte) (addr string) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	e2e.Must(t, err)
	t.Cleanup(func() { l.Close() })
	go func() { // Ends with the listener and the replica.
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			in := bufio.NewReader(conn)
			for request, err := wire.ReadRaw(in, nil); err == nil; request, err = wire.ReadRaw(in, nil) {
				switch {
				case bytes.Contains(request, []byte("PSYNC")):
					fmt.Fprintf(conn, "+FULLRESYNC %040d 0\r\n$%d\r\n%s%s", 1, len(file), file, stream)
					io.Copy(io.Discard, in)
				case bytes.Contains(request, []byte("PING")):
					fmt.Fprint(conn, "+PONG\r\n")
				default:
					fmt.Fprint(conn, "-ERR unknown command\r\n")
				}
			}
			conn.Close()
		}
	}()
	return l.Addr().String()
}

// TestSearchCommandsOfOtherServers checks that FT.* commands stop neither replication nor the
// loading of an append-only file, and that only those that change keys count as failures.
func TestSearchCommandsOfOtherServers(t *testing.T) {
	t.Parallel()
	// The file has only an auxiliary record of the module type ft_index0.
	const file = "REDIS0010\xf7\x81\x7e\xdf\xe2\x9d\xd7\xb1\xd0\x18\x02\x01\x00\xff\x00\x00\x00\x00\x00\x00\x00\x00"
	var stream []byte
	for _, line := range []string{"FT.CREATE i SCHEMA t TAG", "MULTI", "FT._ALIASADDIFNX a i", "HSET k t road", "EXEC",
		"MULTI", "_FT.DROPINDEX i", "EXEC", "FT.SUGADD words bike 1", "FT.DEL i old", "SET done yes"} {
		stream = wire.AppendCommand(stream, strings.Fields(line)...)
	}
	check := func(t *testing.T, addr string, p *harness.Process, failure string) {
		poll.True(t, e2e.Timeout, "the last command has run", func() bool { return e2e.AwaitText(t, addr, "GET", "done") == "yes" })
		if got := e2e.Text(t, addr, "HGET", "k", "t"); got != "road" {
			t.Errorf("the transaction has written %q", got)
		}
		if got := e2e.Text(t, addr, "FT.SUGLEN", "words"); got != "1" {
			t.Errorf("there are %s suggestions", got)
		}
		for _, text := range []string{"if the other server has search indexes", "skipping the other server's FT.* commands", failure} {
			expectLogged(t, p, text, 1)
		}
		expectIndexes(t, addr)
	}
	t.Run("append-only file", func(t *testing.T) {
		addr, p := startFromFile(t, "appendonly.aof", append([]byte(file), stream...), "--appendonly", "yes")
		check(t, addr, p, "== CRITICAL ==")
	})
	t.Run("REPLICAOF", func(t *testing.T) {
		addr, p := e2e.StartNode(t)
		mustSucceed(t, addr, "FT.CREATE early SCHEMA t TAG")
		e2e.ReplicaOf(t, addr, startMockPrimary(t, file, stream))
		check(t, addr, p, "the data differs")
		e2e.Reply(t, addr, "REPLICAOF", "NO", "ONE")
		mustSucceed(t, addr, "FT.CREATE i SCHEMA t TAG")
	})
}
