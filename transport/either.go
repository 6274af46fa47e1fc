package transport

import (
	"errors"
	"net"
	"os"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/nonblock"
)

// A port can be for clients with TLS and for others at once, while these are changed one after the other. The first byte says which a
// client is: a handshake begins with 22, a command never does. A client may leave it until it has something to say, and so the session's
// goroutine waits for it, as for a command. Two ports would need two addresses in the configuration of each client.

// Ways in which a port speaks TLS: quorate-client-tls.
const (
	NoTLS       = "no"
	OptionalTLS = "optional"
	OnlyTLS     = "required"
)

// ListenEither returns l for a Server, with TLS as now says for each client that comes: who is there stays. With nil there is none.
func ListenEither(l net.Listener, now func() (*TLS, string)) net.Listener {
	return &eitherListener{l, now}
}

type eitherListener struct {
	net.Listener
	now func() (*TLS, string)
}

// Accept implements net.Listener. It waits for nothing that the client sends.
func (l *eitherListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	switch t, how := l.now(); {
	case t == nil || how == NoTLS:
		return c, nil
	case how == OnlyTLS:
		return newTLSConn(c, t.Config, t.UserByName), nil
	default:
		return &eitherConn{Conn: nonblock.Together(c), tls: t}, nil
	}
}

// eitherConn is a connection of which the first byte says whether it has TLS. The session's goroutine finds that out; others may close it
// or set deadlines at any time.
type eitherConn struct {
	net.Conn
	tls    *TLS
	secure atomic.Pointer[tlsConn] // nil: it has none, or hasn't said
}

// handshakeRecord is the first byte of a handshake.
const handshakeRecord = 22

// choose waits for the first byte, without reading it, and returns the connection with TLS if that is what comes, else nil. ends
// says whether the session has to end when it is woken.
func (c *eitherConn) choose(ends func() bool) *tlsConn {
	for {
		err := nonblock.Await(c.Conn)
		// Clear the deadline before calling ends, or a wake-up between the two would be lost.
		if errors.Is(err, os.ErrDeadlineExceeded) && c.Conn.SetReadDeadline(time.Time{}) == nil && !ends() {
			continue // somebody wanted it to give back memory
		}
		if err != nil || nonblock.First(c.Conn) != handshakeRecord {
			return nil
		}
		t := newTLSConn(c.Conn, c.tls.Config, c.tls.UserByName)
		c.secure.Store(t)
		return t
	}
}

// now returns the connection as it is used.
func (c *eitherConn) now() net.Conn {
	if t := c.secure.Load(); t != nil {
		return t
	}
	return c.Conn
}

// Read implements net.Conn.
func (c *eitherConn) Read(b []byte) (int, error) { return c.now().Read(b) }

// TryRead is what nonblock.TryRead does on this connection.
func (c *eitherConn) TryRead(b []byte) (int, error) { return nonblock.TryRead(c.now(), b) }

// Write implements net.Conn.
func (c *eitherConn) Write(b []byte) (int, error) { return c.now().Write(b) }

// Close implements net.Conn.
func (c *eitherConn) Close() error { return c.now().Close() }

// SetDeadline implements net.Conn.
func (c *eitherConn) SetDeadline(t time.Time) error { return c.now().SetDeadline(t) }

// SetReadDeadline implements net.Conn.
func (c *eitherConn) SetReadDeadline(t time.Time) error { return c.now().SetReadDeadline(t) }

// SetWriteDeadline implements net.Conn.
func (c *eitherConn) SetWriteDeadline(t time.Time) error { return c.now().SetWriteDeadline(t) }
