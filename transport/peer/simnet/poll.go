package simnet

import "time"

// These methods replace the system calls of package nonblock, so that a simulated server takes the
// same paths as one with sockets.

// TryRead is like Read, but returns 0 if nothing has arrived.
func (c *conn) TryRead(b []byte) (int, error) {
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	if c.in.broken != nil {
		return 0, c.wrap("read", c.in.broken)
	}
	n, err := c.in.takeLocked(b)
	return n, c.wrap("read", err)
}

// Ended reports whether the end of the input has arrived, even if unread bytes precede it.
func (c *conn) Ended() bool {
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	if !c.in.flowingLocked() {
		return c.in.broken != nil
	}
	last := c.in.segments[len(c.in.segments)-1]
	return last.end != nil && time.Until(last.due) <= 0
}
