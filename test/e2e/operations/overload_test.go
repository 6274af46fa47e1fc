package operations

import (
	"flag"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
)

// overload runs the overload tests at full size, which takes minutes and 20,000 file descriptors
// per process.
var overload = flag.Bool("e2e.overload", false, "full size for the tests of overload")

// overloadSize selects the full size if -e2e.overload is set, and the reduced size otherwise.
func overloadSize(full, usual int) int {
	if *overload {
		return full
	}
	return usual
}

// TestFewDescriptors floods servers that have a low file descriptor limit with clients, while they
// write all kinds of files.
func TestFewDescriptors(t *testing.T) {
	e2e.LongOnly(t)
	binary, err := harness.Quorate{}.Binary()
	if err != nil {
		t.Skip(err)
	}
	for _, limit := range []int{40, 64, 100, 200}[:overloadSize(4, 2)] {
		t.Run(fmt.Sprint(limit), func(t *testing.T) {
			ports, err := harness.FreePorts(1, 0)
			e2e.Must(t, err)
			dir := t.TempDir()
			e2e.Must(t, os.WriteFile(filepath.Join(dir, "redis.conf"), []byte("appendonly yes\nenable-debug-command yes\nquorate-snapshot-log-bytes 1mb\n"), 0o600))
			p := harness.NewProcess("node", dir, "/bin/sh", "-c", fmt.Sprintf(`ulimit -n %d; exec "$0" "$@"`, limit), binary, "./redis.conf",
				"--port", strconv.Itoa(ports[0]), "--quorate-metrics-port", "0")
			e2e.Must(t, p.Start())
			t.Cleanup(func() { _ = p.Kill() })
			addr := harness.Addr(ports[0])
			conn := e2e.AwaitConn(t, addr, nil, "PING")
			// Any of these may fail for lack of descriptors, but none may stop the server.
			commands := [][]string{{"SAVE"}, {"BGREWRITEAOF"}, {"CONFIG", "REWRITE"}, {"EVAL", "return redis.call('INCR', 'n')", "0"},
				{"MIGRATE", "127.0.0.1", strconv.Itoa(ports[0]), "k1", "0", "300", "COPY", "REPLACE"}, {"DEBUG", "RELOAD"}}
			openHalf(t, addr, limit, "")
			for i := range 40 {
				if _, err := conn.Do("SET", fmt.Sprint("k", i), strings.Repeat("x", 100_000)); err != nil {
					// The server closed the connection to free its descriptor.
					conn = e2e.AwaitConn(t, addr, nil, "PING")
				}
				if _, err := conn.Do(commands[i%len(commands)]...); err != nil {
					conn = e2e.AwaitConn(t, addr, nil, "PING")
				}
				e2e.Must(t, p.Crashed())
			}
			for _, key := range []string{"k0", "k39"} {
				if n := len(e2e.Do(t, conn, "GET", key).Str); n != 100_000 {
					t.Errorf("%s has %d bytes", key, n)
				}
			}
		})
	}
}

// openHalf opens connections that send an incomplete request. They are closed when the test ends.
func openHalf(t *testing.T, addr string, n int, begin string) []net.Conn {
	t.Helper()
	open := make([]net.Conn, 0, n)
	t.Cleanup(func() {
		for _, c := range open {
			_ = c.Close()
		}
	})
	for range n {
		c, err := net.Dial("tcp", addr)
		e2e.Must(t, err)
		open = append(open, c)
		if _, err := io.WriteString(c, begin); err != nil {
			continue // refused
		}
	}
	return open
}

// TestHalfOpen checks that thousands of connections with no or partial commands use few resources,
// before and after authentication, and release all of them.
func TestHalfOpen(t *testing.T) {
	e2e.LongOnly(t)
	c := e2e.StartStandalone(t, "--maxclients", "12000")
	addr, pid := c.Addr(0), []int{c.Node(0).Pid()}
	e2e.Text(t, addr, "CONFIG", "SET", "requirepass", "secret")
	conn := e2e.AwaitConn(t, addr, []string{"AUTH", "secret"}, "PING")
	before, err := harness.ResidentBytes(pid)
	if err != nil {
		t.Skip(err)
	}
	n := overloadSize(9000, 900)
	var open []net.Conn
	for _, begin := range []string{"", "*2\r\n$4\r\nAUTH\r\n$6\r\nsec", "AUTH secret\r\n*3\r\n$3\r\nSET\r\n$100000000\r\nx"} {
		open = append(open, openHalf(t, addr, n/3, begin)...)
	}
	connected := func(want int) func() error {
		return func() error {
			r, err := conn.Do("INFO", "clients")
			if err == nil && !strings.Contains(string(r.Str), fmt.Sprintf("connected_clients:%d\r\n", want)) {
				err = fmt.Errorf("%s", r.Str)
			}
			return err
		}
	}
	e2e.Eventually(t, "all are connected", connected(n+1))
	most := int64(64<<20 + n*32<<10)
	if now, err := harness.ResidentBytes(pid); err != nil || now-before > most {
		t.Errorf("%d connections take %d bytes, more than %d (%v)", n, now-before, most, err)
	}
	start := time.Now()
	for range 100 {
		e2e.Do(t, conn, "SET", "a", "b")
	}
	t.Logf("a SET beside %d connections takes %v", n, time.Since(start)/100)
	for _, c := range open {
		_ = c.Close()
	}
	e2e.Eventually(t, "all are gone", connected(1))
	e2e.Must(t, c.Node(0).Crashed())
}
