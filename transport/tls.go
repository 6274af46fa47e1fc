package transport

import (
	"crypto/tls"
	"net"
	"time"
)

// A client with TLS is a session from the moment it is accepted, as in Redis: it counts for maxclients, and shows in
// CLIENT LIST. The session's goroutine begins with the handshake: see handshakes.go.

// TLS is how a listener's clients speak it.
type TLS struct {
	Config *tls.Config
	// UserByName has a client with a certificate begin as the user that its common name names.
	UserByName bool
}

// ListenTLS returns l with TLS for a Server. now is asked for each client; nil: it is turned away.
func ListenTLS(l net.Listener, now func() *TLS) net.Listener { return &tlsListener{l, now} }

type tlsListener struct {
	net.Listener
	now func() *TLS
}

// Accept implements net.Listener. It doesn't wait for the handshake.
func (l *tlsListener) Accept() (net.Conn, error) {
	for {
		c, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		if t := l.now(); t != nil {
			return newTLSConn(c, t.Config, t.UserByName), nil
		}
		_ = c.Close() // nothing was sent
	}
}

// socketOf returns what is below TLS, or c.
func socketOf(c net.Conn) net.Conn {
	switch t := c.(type) {
	case *tlsConn:
		return t.wire.Conn
	case *eitherConn:
		return t.Conn
	}
	return c
}

// keepsAlive is a TCP connection, also one of nonblock.
type keepsAlive interface {
	SetKeepAlive(on bool) error
	SetKeepAliveConfig(net.KeepAliveConfig) error
}

// errTLSHere answers a client that speaks TLS where that isn't spoken. It doesn't understand the words, but that
// this isn't TLS. Without an answer it would wait.
const errTLSHere = "Protocol error: this port is for clients without TLS"

// greetsTLS reports whether input begins as a connection with TLS does.
func greetsTLS(b []byte) bool { return len(b) > 2 && b[0] == 22 && b[1] == 3 && b[2] <= 4 }

// FailedHandshakes returns how many clients haven't got through the handshake of TLS.
func (s *Server) FailedHandshakes() int64 { return s.handshakes.failed.Load() }

// greet makes a session ready: with TLS there is a handshake first. It reports whether the client may come in.
func (s *Server) greet(c *Session) bool {
	t, secure := c.conn.(*tlsConn)
	if either, ok := c.conn.(*eitherConn); ok {
		t = either.choose(func() bool { return s.closing.Load() || c.killed.Load() || c.retired.Load() })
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
	g := &greeting{session: c}
	err := s.shakeHands(t, g)
	switch {
	case s.closing.Load():
	case err != nil:
		s.handshakes.failed.Add(1)
		if g.bytes > 0 { // a look whether the port is open isn't worth a line
			s.handshakes.refusals.note(s.log, c.addr, g.reason(err))
		}
	case s.protects(c.conn):
		s.refuse(c.conn, denied)
	default:
		if t.byName {
			c.beNamed(t.ConnectionState())
		}
		return true
	}
	c.close()
	return false
}

// shakeHands runs the handshake in the session's goroutine.
func (s *Server) shakeHands(t *tlsConn, g *greeting) (err error) {
	most := min(handshakesMost, max(handshakesFree, int(s.opts.Limits.MaxClients.Load())/2))
	at := s.handshakes.begin(g, most, func() bool { return s.closing.Load() || g.session.killed.Load() })
	if at == nil {
		return errManyHandshakes
	}
	defer func() { s.handshakes.end(at, err == nil) }()
	t.wire.greets = g
	g.turns.take(false)
	err = t.Handshake()
	g.turns.give()
	t.wire.greets = nil
	if err != nil {
		return g.alert.Explain(err)
	}
	t.ready.Store(true)
	g.session.quiet.Store(false)      // the handshake may have consumed the janitor's wake-up
	return t.SetDeadline(time.Time{}) // closing is looked at behind this, as Close sets one
}

// protects reports whether protected mode is against a client.
func (s *Server) protects(conn net.Conn) bool {
	return s.opts.Limits.ProtectedMode.Load() && s.users.Default().Rules().NoPass() && !loopback(conn.RemoteAddr())
}

// beNamed makes the session that of the user whom the client's certificate names, if there is one and he may come in.
//
// Source: tls-auth-clients-user of Valkey.
func (s *Session) beNamed(state tls.ConnectionState) {
	if len(state.VerifiedChains) == 0 {
		return
	}
	u := s.srv.users.Find(state.PeerCertificates[0].Subject.CommonName)
	if u == nil || !u.Rules().On() {
		return
	}
	s.auth.become(u, s.addr)
	if u.Gone() { // deleted in this moment; who did that didn't see this session
		s.ending = true
	}
	s.publish(true)
}
