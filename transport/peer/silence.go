package peer

import (
	"context"
	"errors"
	"fmt"
	"net"
	"syscall"
	"time"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/internal/knob"
	"github.com/quorate/quorate/internal/nonblock"
	"github.com/quorate/quorate/slots"
)

// This file speeds up failover when a node goes silent without closing its connections. TCP
// acknowledgements distinguish a failed machine from a busy process. Once a silent leader has been
// replaced, its connections are closed (dropped), so that calls need not wait for their timeouts. A
// link may also fail in only one direction. A node whose pings get no answer therefore tells the
// other end that its requests are stuck, so that a leader there can consider resigning.

// unreachableAfter is how long a machine may fail to acknowledge data. It covers the loss of a packet
// and of its first retransmission.
const unreachableAfter = 500 * time.Millisecond

var errSilent = fmt.Errorf("peer: the node is silent and has been replaced: %w", ErrTimeout)

// Unreachable reports whether a node's machine does not acknowledge data or connection attempts, or the
// node has been dropped. It is false for a node that is only busy, and if nothing has been sent.
func (m *Mux) Unreachable(nodeID, addr string) bool {
	l := m.link(m.opts.Resolve(nodeID, addr))
	if c := l.conn.Load(); c != nil {
		return l.dropped.Load() || c.unacknowledged()
	}
	since := l.dialing.Load()
	return l.dropped.Load() || since != nil && time.Since(*since) >= unreachableAfter
}

// Dropped reports whether this end has closed its connection to a node that was unreachable or replaced,
// and has not connected since.
func (m *Mux) Dropped(nodeID, addr string) bool {
	return m.link(m.opts.Resolve(nodeID, addr)).dropped.Load()
}

// Refused reports whether a node's machine has refused a connection within d, which shows that the
// node's process was not running.
func (m *Mux) Refused(nodeID, addr string, d time.Duration) bool {
	at := m.link(m.opts.Resolve(nodeID, addr)).refused.Load()
	return at != nil && time.Since(*at) < d
}

// dialNetwork opens a connection. It records since when such attempts have had no answer, and when the
// last one was refused.
func (l *link) dialNetwork(ctx context.Context) (net.Conn, error) {
	l.dialing.CompareAndSwap(nil, new(time.Now()))
	conn, err := l.m.opts.Network.Dial(ctx, l.addr)
	refused := errors.Is(err, syscall.ECONNREFUSED)
	if refused {
		l.refused.Store(new(time.Now()))
	}
	if err == nil || refused {
		l.dialing.Store(nil)
	}
	return conn, err
}

func (c *outgoing) unacknowledged() bool {
	raw := c.conn
	if secure, ok := raw.(*secureConn); ok {
		raw = secure.raw
	}
	if simulated, ok := raw.(interface{ Unacknowledged(time.Duration) bool }); ok {
		return simulated.Unacknowledged(unreachableAfter)
	}
	return nonblock.Unacknowledged(raw, unreachableAfter)
}

// Unreachable is like Mux.Unreachable for a member of the group.
func (g *GroupTransport) Unreachable(id raft.ServerID, target raft.ServerAddress) bool {
	return g.m.Unreachable(slots.NodeOf(string(id)), string(target))
}

// DropIfSilent is called when another node has taken over as leader from nodeID. If that node is
// unreachable or does not answer a ping, it closes the connections before StallTimeout has passed,
// and returns true. In that case, and if there is no connection yet, it also fails the requests
// that are waiting for one.
func (m *Mux) DropIfSilent(nodeID, addr string) bool {
	silent := m.Unreachable(nodeID, addr)
	addr = m.opts.Resolve(nodeID, addr)
	main := m.link(addr)
	c := main.conn.Load()
	if silent = silent || c != nil && c.pingWaited() >= 2; !silent && c != nil {
		return false
	}
	if c != nil {
		main.dropped.Store(true)
		for _, s := range m.incomingFrom(nodeID) {
			s.conn.Close()
		}
	}
	for _, l := range []*link{main, m.linkFor(addr, knob.LargeRequest.Of(largeRequest))} {
		l.dismissWaiters()
		if c := l.conn.Load(); c != nil && silent {
			c.fail(errSilent)
		}
	}
	return silent
}

// OnStuck sets the function that is called when another node reports that its requests to this one are
// stuck. f must not block.
func (m *Mux) OnStuck(f func()) { m.onStuck.Store(&f) }

// serviceStuck reports stuck requests on a new connection (reportStuckApart). Its request and response
// are empty. A node also sends a kindStuck frame on the existing connections (reportStuck), because
// either way may fail.
const serviceStuck byte = 177

// reportStuckApart uses a new connection, because the existing ones may be stuck in both directions.
func (m *Mux) reportStuckApart(c *outgoing) {
	m.spawn(func() {
		ctx, cancel := context.WithTimeout(m.ctx, m.opts.DialTimeout)
		defer cancel()
		_, _ = m.CallApart(ctx, c.node, c.link.addr, serviceStuck, nil) // The node may be down.
	})
}

// serveStuck receives both kinds of report.
func (m *Mux) serveStuck(_ string, _, dst []byte) []byte {
	if f := m.onStuck.Load(); f != nil {
		(*f)()
	}
	return dst
}

// reportStuck uses the connections that the other node has dialed. A new one may fail too, because a
// TLS handshake needs large packets.
func (m *Mux) reportStuck(nodeID string) {
	for _, s := range m.incomingFrom(nodeID) {
		s.signal(kindStuck)
	}
}

func (o *outbox) signal(kind byte) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.signalLocked(kind, nil)
}

// pingWaited returns for how many ticks of the monitor a ping has had no answer. The monitor checks
// each connection monitorTicks times per StallTimeout. It counts the ticks without progress in
// c.quiet, and sends the ping at the first of them.
func (c *outgoing) pingWaited() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.received != c.seenRecv {
		return 0
	}
	return max(c.quiet-1, 0)
}

// fail closes the connection, which ends its calls.
func (c *outgoing) fail(cause error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.cause == nil {
		c.cause = cause
	}
	c.conn.Close()
}

// dismissWaiters fails the requests that are waiting for the current dial, or still join it. The dial
// itself continues.
func (l *link) dismissWaiters() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.attempt != nil {
		l.attempt.dismiss()
	}
}
