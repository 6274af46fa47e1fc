package transport

import (
	"crypto/tls"
	"net"
	"time"
)

// As in Redis, a TLS client has a session as soon as it is accepted: it counts toward maxclients
// and appears in CLIENT LIST. The session's goroutine runs the handshake, within the limits of
// handshakes.go.

// TLS is a listener's TLS configuration.
type TLS struct {
	Config *tls.Config
	// UserByName logs a client in as the ACL user that its certificate's common name identifies.
	UserByName bool
}

// ListenTLS wraps l with TLS for a Server. It calls now for each connection to get the
// configuration, and closes the connection if that is nil.
func ListenTLS(l net.Listener, now func() *TLS) net.Listener { return &tlsListener{l, now} }

type tlsListener struct {
	net.Listener
	config func() *TLS
}

// Accept implements net.Listener. It doesn't wait for the handshake.
func (l *tlsListener) Accept() (net.Conn, error) {
	for {
		c, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		if t := l.config(); t != nil {
			return newTLSConn(c, t.Config, t.UserByName), nil
		}
		_ = c.Close() // nothing was sent
	}
}

// socketOf returns the connection underneath TLS, or c if it is not wrapped.
func socketOf(c net.Conn) net.Conn {
	switch t := c.(type) {
	case *tlsConn:
		return t.wire.Conn
	case *eitherConn:
		return t.Conn
	}
	return c
}

// keepsAlive is implemented by TCP connections, including those that package nonblock wraps.
type keepsAlive interface {
	SetKeepAlive(on bool) error
	SetKeepAliveConfig(net.KeepAliveConfig) error
}

// errTLSHere is the reply to a TLS handshake on a plaintext port. The client cannot parse it, but
// fails immediately instead of waiting.
const errTLSHere = "Protocol error: this port is for clients without TLS"

// greetsTLS reports whether b begins with a TLS handshake record.
func greetsTLS(b []byte) bool { return len(b) > 2 && b[0] == 22 && b[1] == 3 && b[2] <= 4 }

// FailedHandshakes returns the number of failed TLS handshakes of clients.
func (s *Server) FailedHandshakes() int64 { return s.handshakes.failed.Load() }

// greet runs a session's TLS handshake, if any, and applies protected mode on ports that accept
// TLS. If the client is refused, it closes the session and returns false.
func (s *Server) greet(c *Session) bool {
	t, secure := c.conn.(*tlsConn)
	if either, ok := c.conn.(*eitherConn); ok { // The port accepts both TLS and plaintext.
		t = either.detectTLS(func() bool { return s.closing.Load() || c.killed.Load() || c.retired.Load() })
		if secure = t != nil; !secure && s.protects(c.conn) {
			s.refuse(c.conn, denied)
			c.close()
			return false
		}
		c.out.TLS = secure
	}
	if !secure {
		return true
	}
	g := &tlsHandshake{session: c}
	err := s.runHandshake(t, g)
	switch {
	case s.closing.Load(), c.retired.Load():
	case err != nil:
		s.handshakes.failed.Add(1)
		if g.bytes > 0 { // do not log port probes
			s.handshakes.refusals.note(s.log, c.addr, g.reason(err))
		}
	case s.protects(c.conn):
		s.refuse(c.conn, denied)
	default:
		if t.byName {
			c.loginByCertificate(t.ConnectionState())
		}
		return true
	}
	c.close()
	return false
}

// runHandshake runs the TLS handshake in the session's goroutine.
func (s *Server) runHandshake(t *tlsConn, g *tlsHandshake) (err error) {
	most := min(maxHandshakes, max(minHandshakes, int(s.opts.Limits.MaxClients.Load())/2))
	at := s.handshakes.begin(g, most, func() bool { return s.closing.Load() || g.session.killed.Load() })
	if at == nil {
		return errManyHandshakes
	}
	defer func() { s.handshakes.end(at, err == nil) }()
	t.wire.handshake = g
	g.cpu.acquire(false) // Handshakes may use only half of the processors.
	err = t.Handshake()
	g.cpu.release()
	t.wire.handshake = nil
	if err != nil {
		return g.alert.Explain(err)
	}
	t.ready.Store(true)
	// Other goroutines wake a session by setting a read deadline in the past. The handshake ignores
	// the wake-up for idle sessions (janitor.go), so clear quiet to get another. Resetting the
	// deadline may also erase a wake-up by Close or Retire, so greet checks for those afterwards.
	g.session.quiet.Store(false)
	return t.SetDeadline(time.Time{})
}

// protects reports whether protected mode refuses a connection.
func (s *Server) protects(conn net.Conn) bool {
	return s.opts.Limits.ProtectedMode.Load() && s.users.Default().Rules().NoPass() && !loopback(conn.RemoteAddr())
}

// loginByCertificate authenticates the session as the user in its certificate's common name, if
// that user exists and is enabled.
//
// Source: tls-auth-clients-user of Valkey.
func (s *Session) loginByCertificate(state tls.ConnectionState) {
	if len(state.VerifiedChains) == 0 {
		return
	}
	u := s.srv.users.Find(state.PeerCertificates[0].Subject.CommonName)
	if u == nil || !u.Rules().On() {
		return
	}
	s.auth.become(u, s.addr)
	if u.Gone() { // a concurrent deletion of the user may have missed this session
		s.ending = true
	}
	s.publish(true)
}
