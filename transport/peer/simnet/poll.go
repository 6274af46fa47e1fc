package simnet

import "time"

// These methods replace the system calls of package nonblock, so that a simulated server takes the
// same paths as one with sockets.

// TryRead is like Read, but returns 0 if nothing has arrived.
func (c *conn) TryRead(b []byte) (int, error) {
	n, err := c.net.takeArrived(c.in, b)
	return n, c.wrap("read", err)
}

func (n *Net) takeArrived(p *pipe, b []byte) (int, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if p.broken != nil {
		return 0, p.broken
	}
	return p.takeLocked(b)
}

// Ended reports whether the end of the input has arrived, even if unread bytes precede it.
func (c *conn) Ended() bool { return c.net.endArrived(c.in) }

func (n *Net) endArrived(p *pipe) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	if !p.flowingLocked() {
		return p.broken != nil
	}
	last := p.segments[len(p.segments)-1]
	return last.end != nil && time.Until(last.due) <= 0
}

// Unacknowledged reports whether the link has been holding back data of this end for at least d.
func (c *conn) Unacknowledged(d time.Duration) bool { return c.net.heldBack(c.out, d) }

func (n *Net) heldBack(p *pipe, d time.Duration) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return len(p.segments) > 0 && !p.flowingLocked() && time.Since(p.segments[0].due) >= d
}
