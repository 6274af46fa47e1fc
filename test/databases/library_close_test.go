package databases

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
)

// A minute after each reload of the slot map, go-redis closes its connections to the nodes that it
// knows only from MOVED. It does so even with a command in flight, which it then sends again. Tests
// that require each write to run once must keep the library from repeating it for its own reasons.

// lingeringConn postpones Close until the reply to the last request has begun to arrive.
type lingeringConn struct {
	net.Conn
	lost func(error) // Called if the connection fails instead.

	mu               sync.Mutex
	waiting, closing bool
}

func (c *lingeringConn) Write(b []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	n, err := c.Conn.Write(b)
	c.waiting = err == nil
	return n, err
}

func (c *lingeringConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.waiting && err != nil {
		c.lost(fmt.Errorf("%s: no reply from %s: %w", time.Now().Format(time.StampMilli), c.RemoteAddr(), err))
	}
	if c.waiting = false; c.closing {
		c.Conn.Close()
	}
	return n, err
}

func (c *lingeringConn) Close() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closing = true; c.waiting {
		return nil
	}
	return c.Conn.Close()
}

// dialLingering returns a lingeringConn. The library can still check its socket before it reuses it.
func dialLingering(ctx context.Context, address string, lost func(error)) (net.Conn, error) {
	conn, err := (&net.Dialer{Timeout: 5 * time.Second}).DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	type socket = syscall.Conn
	return struct {
		*lingeringConn
		socket
	}{&lingeringConn{Conn: conn, lost: lost}, conn.(socket)}, nil
}

// TestLibraryRepeatsWrite shows the library's repetition, and that lingeringConn prevents it.
func TestLibraryRepeatsWrite(t *testing.T) {
	for lingers, want := range map[bool]int64{false: 2, true: 1} {
		synctest.Test(t, func(t *testing.T) {
			var count atomic.Int64
			client := redis.NewClusterClient(&redis.ClusterOptions{Protocol: 2, DisableIdentity: true, MaxRedirects: 8,
				ClusterSlots: func(context.Context) ([]redis.ClusterSlot, error) {
					return []redis.ClusterSlot{{End: 16383, Nodes: []redis.ClusterNode{{Addr: "127.0.0.1:1"}}}}, nil
				},
				Dialer: func(_ context.Context, _, address string) (net.Conn, error) {
					pipe, far := net.Pipe()
					near := socketPipe{pipe}
					go serveSlowCounter(far, address, &count) // It ends with the connection.
					if lingers {
						return &lingeringConn{Conn: near, lost: func(err error) { t.Error(err) }}, nil
					}
					return near, nil
				}})
			client.ReloadState(t.Context())
			time.Sleep(time.Minute - time.Second/2)
			if got, err := client.Incr(t.Context(), "n").Result(); got != want {
				t.Errorf("lingers=%v: INCR returned %d, %v; want %d", lingers, got, err, want)
			}
			client.Close()
			time.Sleep(2 * time.Minute) // The library's timers must expire.
		})
	}
}

// socketPipe returns the error of a socket if it is closed during a read.
type socketPipe struct{ net.Conn }

func (p socketPipe) Read(b []byte) (int, error) {
	n, err := p.Conn.Read(b)
	if errors.Is(err, io.ErrClosedPipe) {
		err = &net.OpError{Op: "read", Err: net.ErrClosed}
	}
	return n, err
}

// serveSlowCounter redirects INCR to the node at port 2, which needs a second for it.
func serveSlowCounter(conn net.Conn, address string, count *atomic.Int64) {
	request := make([]byte, 1024)
	for {
		n, err := conn.Read(request)
		switch {
		case err != nil:
			return
		case !bytes.Contains(request[:n], []byte("incr")):
			fmt.Fprint(conn, "-ERR unknown command\r\n")
		case address != "127.0.0.1:2":
			fmt.Fprint(conn, "-MOVED 0 127.0.0.1:2\r\n")
		default:
			now := count.Add(1)
			time.Sleep(time.Second)
			fmt.Fprintf(conn, ":%d\r\n", now)
		}
	}
}
