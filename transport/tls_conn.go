package transport

import (
	"crypto/tls"
	"errors"
	"net"
	"os"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/nonblock"
)

// tlsConn is a client's TLS connection. Nonblocking reads, deadlines and a Close from another
// goroutine behave as on a plain socket. crypto/tls alone could block in these, because it reads
// whole records and sends close_notify before it closes.
type tlsConn struct {
	*tls.Conn
	wire   *wire
	byName bool        // see TLS.UserByName
	ready  atomic.Bool // the handshake is done
}

// wire is the connection below TLS. Only the session's goroutine reads from it.
type wire struct {
	net.Conn
	mode      readMode
	got       int           // bytes read from the socket during the current tlsConn.read
	full      bool          // the last read filled its buffer, so the socket may have more
	handshake *tlsHandshake // nil once the handshake is done
	closing   atomic.Bool
}

// readMode selects how wire.Read uses the socket.
type readMode uint8

const (
	readBlocking    readMode = iota // wait for data
	readNonblocking                 // take only the data that has arrived
	readBuffered                    // skip the socket, to drain the buffer of crypto/tls
)

// minRecordOverhead is the minimum overhead of a TLS record: a 5-byte header and a 16-byte tag.
const minRecordOverhead = 21

// errWouldBlock tells crypto/tls that no data is available. It is a temporary timeout, so the
// connection remains usable.
var errWouldBlock error = nothing{}

type nothing struct{}

func (nothing) Error() string   { return "nothing has arrived" }
func (nothing) Timeout() bool   { return true }
func (nothing) Temporary() bool { return true }

var errNotReady = errors.New("the TLS handshake is not complete")

func newTLSConn(c net.Conn, config *tls.Config, byName bool) *tlsConn {
	w := &wire{Conn: nonblock.Together(c)}
	return &tlsConn{Conn: tls.Server(w, config), wire: w, byName: byName}
}

// Read implements net.Conn. It combines records that have arrived together, because a pipelining
// client may send each command in a separate record.
func (c *tlsConn) Read(b []byte) (int, error) { return c.read(b, readBlocking) }

// TryRead is what nonblock.TryRead does on this connection.
func (c *tlsConn) TryRead(b []byte) (int, error) {
	n, err := c.read(b, readNonblocking)
	if err == errWouldBlock {
		err = nil
	}
	return n, err
}

func (c *tlsConn) read(b []byte, mode readMode) (n int, err error) {
	c.wire.mode, c.wire.got = mode, 0
	n, err = c.Conn.Read(b)
	// Usually only one record has arrived. If the byte count suggests that, skip the next read,
	// which would allocate. If nothing came from the socket, the record was buffered, and more may
	// follow.
	single := c.wire.got > 0 && c.wire.got-n < 2*minRecordOverhead && !c.wire.full
	for !single && n > 0 && n < len(b) && err == nil {
		c.wire.mode = readBuffered
		if c.wire.full {
			c.wire.mode, c.wire.full = readNonblocking, false
		}
		var more int
		if more, err = c.Conn.Read(b[n:]); more == 0 {
			break
		}
		n += more
	}
	c.wire.mode = readBlocking
	if n > 0 {
		err = nil // a permanent error recurs on the next read
	}
	return n, err
}

// Write implements net.Conn. It fails before the handshake is complete, so that sending a refusal
// cannot start a handshake and block on the client.
func (c *tlsConn) Write(b []byte) (int, error) {
	if !c.ready.Load() {
		return 0, errNotReady
	}
	return c.Conn.Write(b)
}

// Close implements net.Conn. It sends close_notify only if that does not block.
func (c *tlsConn) Close() error {
	c.wire.closing.Store(true)
	// Abort any blocked write, which may hold a lock that sending close_notify needs.
	_ = c.wire.Conn.SetWriteDeadline(time.Unix(1, 0)) // fails if it is closed
	return c.Conn.Close()
}

// Read implements net.Conn.
func (w *wire) Read(b []byte) (int, error) {
	switch {
	case w.handshake != nil:
		return w.handshake.read(w, b)
	case w.mode == readBlocking:
		n, err := w.Conn.Read(b)
		w.got, w.full = w.got+n, n == len(b)
		return n, err
	case w.mode == readBuffered:
		return 0, errWouldBlock
	}
	n, err := nonblock.TryRead(w.Conn, b)
	w.got, w.full = w.got+n, n == len(b)
	if n == 0 && err == nil {
		err = errWouldBlock
	}
	return n, err
}

// Write implements net.Conn.
func (w *wire) Write(b []byte) (int, error) {
	if !w.closing.Load() { // Close may run on another goroutine, which must not read w.handshake
		if w.handshake != nil {
			w.handshake.helloAnswered.Store(true)
			return w.handshake.write(w, b)
		}
		return w.Conn.Write(b)
	}
	n, err := nonblock.TryWrite(w.Conn, b)
	if n < len(b) && err == nil {
		err = os.ErrDeadlineExceeded
	}
	return n, err
}

// SetWriteDeadline implements net.Conn. It ignores the deadline that crypto/tls sets for
// close_notify, which would replace the expired one with which Close aborts blocked writes.
func (w *wire) SetWriteDeadline(t time.Time) error {
	if w.closing.Load() {
		return nil // see Close
	}
	return w.Conn.SetWriteDeadline(t)
}
