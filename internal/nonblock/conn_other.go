//go:build !linux || race

package nonblock

import "net"

// Conn returns c: what makes reads and writes quick is known for Linux, and the race
// detector would not see that what is read was written before.
func Conn(c net.Conn) net.Conn { return c }

// Together returns c, too.
func Together(c net.Conn) net.Conn { return c }

// Park returns false: a goroutine has to wait for c.
func Park(net.Conn, func()) bool { return false }

// WriteBuffers writes all pieces to c and consumes them.
func WriteBuffers(c net.Conn, b *net.Buffers) error {
	_, err := b.WriteTo(c)
	return err
}

// TryRead reads what has arrived on c. It doesn't wait: if nothing has, it returns 0 and no error.
func TryRead(c net.Conn, b []byte) (int, error) {
	if t, ok := c.(tryReader); ok {
		return t.TryRead(b)
	}
	return tryRead(c, b)
}
