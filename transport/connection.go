package transport

import (
	"net"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/internal/nonblock"
)

// connection is the state that the parts of a session share: the socket, and whether it is closing.
// It is safe for concurrent use.
type connection struct {
	conn    net.Conn
	addr    string
	log     hclog.Logger
	counts  *counters    // The server's, or private ones for an operator.
	closing *atomic.Bool // The server is closing.

	following atomic.Bool // The client receives the replication stream.
	killed    atomic.Bool // Close as soon as possible.
	gone      atomic.Bool // The client accepts no replies. Its writes still run.
}

// kill closes the connection.
func (c *connection) kill() {
	c.killed.Store(true)
	c.conn.Close()
}

// evict closes the connection because the client has exceeded a limit.
func (c *connection) evict(of limit, reason string) {
	c.log.Warn("closing client", "client", c.addr, "reason", reason)
	c.counts.limited[of].Add(1)
	c.kill()
}

// interrupt makes the session's read return.
func (c *connection) interrupt() { c.conn.SetReadDeadline(time.Unix(1, 0)) }

// stopping reports whether the session was killed or the server is closing.
func (c *connection) stopping() bool { return c.killed.Load() || c.closing.Load() }

// left reports whether the client has closed its connection.
func (c *connection) left() bool { return c.gone.Load() || nonblock.Ended(socketOf(c.conn)) }

// leftWaiting ends the session if the client has left while a command waits to begin.
func (c *connection) leftWaiting() {
	if c.left() {
		c.killed.Store(true)
	}
}
