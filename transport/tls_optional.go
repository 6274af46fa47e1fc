package transport

import (
	"errors"
	"net"
	"os"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/nonblock"
)

// A port can accept both TLS and plaintext, so that clients can migrate one at a time without
// changing their address. The first byte decides: a TLS handshake begins with 22, and a command
// never does. A client may send nothing until its first command, so the session's goroutine waits
// for that byte instead of Accept.

// The TLS modes of a port, which are the values of quorate-client-tls.
const (
	NoTLS       = "no"
	OptionalTLS = "optional"
	OnlyTLS     = "required"
)

// ListenEither wraps l for a Server. It calls now for each new connection to get the TLS
// configuration and mode, so changes do not affect existing connections. A nil configuration means
// plaintext.
func ListenEither(l net.Listener, now func() (*TLS, string)) net.Listener {
	return &eitherListener{l, now}
}

type eitherListener struct {
	net.Listener
	config func() (*TLS, string)
}

// Accept implements net.Listener. It does not wait for data from the client.
func (l *eitherListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	switch t, how := l.config(); {
	case t == nil || how == NoTLS:
		return c, nil
	case how == OnlyTLS:
		return newTLSConn(c, t.Config, t.UserByName), nil
	default:
		return &eitherConn{Conn: nonblock.Together(c), tls: t}, nil
	}
}

// eitherConn is a connection that may be TLS or plaintext. The session's goroutine detects which.
// Other goroutines may close it or set deadlines at any time.
type eitherConn struct {
	net.Conn
	tls    *TLS
	secure atomic.Pointer[tlsConn] // nil for plaintext, and before detection
}

// handshakeRecord is the first byte of a TLS handshake.
const handshakeRecord = 22

// detectTLS waits for the first byte without consuming it. It returns the TLS connection if that
// byte begins a handshake, and nil otherwise. If the wait is interrupted, ends reports whether to
// give up.
func (c *eitherConn) detectTLS(ends func() bool) *tlsConn {
	for {
		err := nonblock.Await(c.Conn)
		// Clear the deadline before calling ends, or a wake-up between the two would be lost.
		if errors.Is(err, os.ErrDeadlineExceeded) && c.Conn.SetReadDeadline(time.Time{}) == nil && !ends() {
			continue // janitor.go interrupts idle sessions to release their buffers
		}
		if err != nil || nonblock.First(c.Conn) != handshakeRecord {
			return nil
		}
		t := newTLSConn(c.Conn, c.tls.Config, c.tls.UserByName)
		c.secure.Store(t)
		return t
	}
}

// current returns the TLS connection if TLS has been detected, and otherwise the raw one.
func (c *eitherConn) current() net.Conn {
	if t := c.secure.Load(); t != nil {
		return t
	}
	return c.Conn
}

// Read implements net.Conn.
func (c *eitherConn) Read(b []byte) (int, error) { return c.current().Read(b) }

// TryRead is what nonblock.TryRead does on this connection.
func (c *eitherConn) TryRead(b []byte) (int, error) { return nonblock.TryRead(c.current(), b) }

// Write implements net.Conn.
func (c *eitherConn) Write(b []byte) (int, error) { return c.current().Write(b) }

// Close implements net.Conn.
func (c *eitherConn) Close() error { return c.current().Close() }

// SetDeadline implements net.Conn.
func (c *eitherConn) SetDeadline(t time.Time) error { return c.current().SetDeadline(t) }

// SetReadDeadline implements net.Conn.
func (c *eitherConn) SetReadDeadline(t time.Time) error { return c.current().SetReadDeadline(t) }

// SetWriteDeadline implements net.Conn.
func (c *eitherConn) SetWriteDeadline(t time.Time) error { return c.current().SetWriteDeadline(t) }
