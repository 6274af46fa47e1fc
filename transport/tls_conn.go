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

// tlsConn is a client's connection with TLS. A session uses it as any other: reads without waiting, deadlines and
// Close from elsewhere do what they do on a socket. crypto/tls alone would wait in all of these, since it reads whole
// records, and says goodbye before it closes.
type tlsConn struct {
	*tls.Conn
	wire   *wire
	byName bool        // the certificate's common name may be a user's
	ready  atomic.Bool // the handshake is done
}

// wire is the connection below TLS. Only the session's goroutine reads from it.
type wire struct {
	net.Conn
	mode    readMode
	got     int       // bytes that the socket has given since somebody set it to 0
	full    bool      // it had more than crypto/tls had room for, maybe
	greets  *greeting // nil once the handshake is done
	closing atomic.Bool
}

// readMode is what a read does that finds nothing.
type readMode uint8

const (
	waits    readMode = iota // it waits, as any read
	looks                    // it looks at the socket once
	leftover                 // it doesn't look: only what crypto/tls has already is wanted
)

// leastRecord is what a record has besides its content at the least: a header of 5 bytes and a tag of 16.
const leastRecord = 21

// errNothing is what crypto/tls gets when nothing has arrived. To it that is a deadline, after which it goes on.
var errNothing error = nothing{}

type nothing struct{}

func (nothing) Error() string   { return "nothing has arrived" }
func (nothing) Timeout() bool   { return true }
func (nothing) Temporary() bool { return true }

var errNotReady = errors.New("the TLS handshake is not complete")

func newTLSConn(c net.Conn, config *tls.Config, byName bool) *tlsConn {
	w := &wire{Conn: nonblock.Together(c)}
	return &tlsConn{Conn: tls.Server(w, config), wire: w, byName: byName}
}

// Read implements net.Conn. It returns all records that have come together: one who pipelines may send each
// command in its own.
func (c *tlsConn) Read(b []byte) (int, error) { return c.read(b, waits) }

// TryRead is what nonblock.TryRead does on this connection.
func (c *tlsConn) TryRead(b []byte) (int, error) {
	n, err := c.read(b, looks)
	if err == errNothing {
		err = nil
	}
	return n, err
}

func (c *tlsConn) read(b []byte, mode readMode) (n int, err error) {
	c.wire.mode, c.wire.got = mode, 0
	n, err = c.Conn.Read(b)
	// Mostly there was one record. Then it isn't asked for another, which takes an allocation; 0 bytes from the socket
	// mean that the record was a leftover itself.
	single := c.wire.got > 0 && c.wire.got-n < 2*leastRecord && !c.wire.full
	for !single && n > 0 && n < len(b) && err == nil {
		c.wire.mode = leftover
		if c.wire.full {
			c.wire.mode, c.wire.full = looks, false
		}
		var more int
		if more, err = c.Conn.Read(b[n:]); more == 0 {
			break
		}
		n += more
	}
	c.wire.mode = waits
	if n > 0 {
		err = nil // the next read has it again, if there is one
	}
	return n, err
}

// Write implements net.Conn. Before the handshake it fails: nobody may wait for a client then who only wants to say
// why it is refused.
func (c *tlsConn) Write(b []byte) (int, error) {
	if !c.ready.Load() {
		return 0, errNotReady
	}
	return c.Conn.Write(b)
}

// Close implements net.Conn. It says goodbye if the socket takes that at once, and waits for nobody.
func (c *tlsConn) Close() error {
	c.wire.closing.Store(true)
	// A write that waits, maybe with a lock that the goodbye needs, ends by this.
	_ = c.wire.Conn.SetWriteDeadline(time.Unix(1, 0)) // fails if it is closed
	return c.Conn.Close()
}

// Read implements net.Conn.
func (w *wire) Read(b []byte) (int, error) {
	switch {
	case w.greets != nil:
		return w.greets.read(w, b)
	case w.mode == waits:
		n, err := w.Conn.Read(b)
		w.got, w.full = w.got+n, n == len(b)
		return n, err
	case w.mode == leftover:
		return 0, errNothing
	}
	n, err := nonblock.TryRead(w.Conn, b)
	w.got, w.full = w.got+n, n == len(b)
	if n == 0 && err == nil {
		err = errNothing
	}
	return n, err
}

// Write implements net.Conn.
func (w *wire) Write(b []byte) (int, error) {
	if !w.closing.Load() { // else it may be another goroutine, which has no business with greets
		if w.greets != nil {
			w.greets.greeted.Store(true)
			return w.greets.write(w, b)
		}
		return w.Conn.Write(b)
	}
	n, err := nonblock.TryWrite(w.Conn, b)
	if n < len(b) && err == nil {
		err = os.ErrDeadlineExceeded
	}
	return n, err
}

// SetWriteDeadline implements net.Conn.
func (w *wire) SetWriteDeadline(t time.Time) error {
	if w.closing.Load() {
		return nil // see Close
	}
	return w.Conn.SetWriteDeadline(t)
}
