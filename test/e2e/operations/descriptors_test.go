package operations

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
)

// TestFewDescriptorsInCluster lets clients repeatedly exhaust the file descriptors of three nodes,
// while the nodes write logs and snapshots, elect leaders and restart.
func TestFewDescriptorsInCluster(t *testing.T) {
	e2e.LongOnly(t)
	binary, err := harness.Quorate{}.Binary()
	if err != nil {
		t.Skip(err)
	}
	for _, limit := range []int{64, 100}[:overloadSize(2, 1)] {
		t.Run(fmt.Sprint(limit), func(t *testing.T) {
			limited := filepath.Join(t.TempDir(), "quorate")
			e2e.Must(t, os.WriteFile(limited, fmt.Appendf(nil, "#!/bin/sh\nulimit -n %d\nexec '%s' \"$@\"\n", limit, binary), 0o700))
			// As in Redis, a BGSAVE that finds no descriptor would stop all writes until the next save.
			c := harness.New(t, harness.Options{Binary: limited, Args: []string{"--appendonly", "yes", "--enable-debug-command", "yes",
				"--quorate-snapshot-log-bytes", "1mb", "--stop-writes-on-bgsave-error", "no"}})
			var release []func()
			for i := range c.Len() {
				// Clients get half of the descriptors, of which the test needs a few. Anyone can
				// connect to the peer port.
				release = append(release, hog(t, c.Addr(i), limit/2-10), hog(t, peerAddr(t, c.Addr(i)), limit))
			}
			l := e2e.StartLoad(t, c.Addrs(), 4, "few", nil)
			l.Wait(20)
			for i := range overloadSize(c.Len(), 2) {
				for _, command := range [][]string{{"BGSAVE"}, {"BGREWRITEAOF"}, {"CONFIG", "SET", "slowlog-max-len", fmt.Sprint(100 + i)}, {"ACL", "SETUSER", fmt.Sprint("u", i), "on"}} {
					// The command may fail, as long as the node survives.
					_, _ = e2e.Ask(c.Addr(i), command...)
				}
				l.Wait(20)
				if i == 1 {
					e2e.Must(t, c.Terminate(i))
				} else {
					e2e.Must(t, c.Kill(i))
				}
				l.Wait(20)
				release[2*i]() // Otherwise, these clients may take every descriptor before the test connects.
				e2e.Must(t, c.Restart(i))
				e2e.Must(t, c.WaitReady(context.Background()))
				release[2*i] = hog(t, c.Addr(i), limit/2-10)
				l.Wait(20)
			}
			for i := range c.Len() {
				e2e.Must(t, c.Node(i).Crashed())
			}
			for _, end := range release {
				end()
			}
			l.Finish()
		})
	}
}

// peerAddr returns the address of a node's peer port.
func peerAddr(t *testing.T, addr string) string {
	t.Helper()
	host, port, err := net.SplitHostPort(addr)
	e2e.Must(t, err)
	n, err := strconv.Atoi(port)
	e2e.Must(t, err)
	return net.JoinHostPort(host, strconv.Itoa(n+10000))
}

// hog keeps n connections open, replacing those that the server closes, until end is called or the
// test ends.
func hog(t *testing.T, addr string, n int) (end func()) {
	stop, done := make(chan struct{}), make(chan struct{})
	end = sync.OnceFunc(func() {
		close(stop)
		<-done
	})
	t.Cleanup(end)
	// Owned by the test. Stops when stop closes.
	go func() {
		defer close(done)
		open := make([]net.Conn, n)
		defer func() {
			for _, c := range open {
				if c != nil {
					_ = c.Close()
				}
			}
		}()
		buf := make([]byte, 64)
		for i := 0; ; i = (i + 1) % n {
			select {
			case <-stop:
				return
			case <-time.After(2 * time.Millisecond):
			}
			if c := open[i]; c != nil {
				_ = c.SetReadDeadline(time.Now().Add(50 * time.Microsecond))
				if _, err := c.Read(buf); os.IsTimeout(err) {
					continue // still open
				}
				_ = c.Close()
			}
			open[i], _ = net.DialTimeout("tcp", addr, time.Second) // nil while the server is down
		}
	}()
	return end
}
