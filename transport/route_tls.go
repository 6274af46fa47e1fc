package transport

import "crypto/tls"

// A SecureConn is a client connection with TLS. Sessions detect TLS by this interface.
type SecureConn interface {
	ConnectionState() tls.ConnectionState
}

var _ SecureConn = (*tlsConn)(nil)

// TLS reports whether the client is connected over TLS.
func (s *Session) TLS() bool {
	if c, ok := s.conn.(*eitherConn); ok {
		return c.secure.Load() != nil
	}
	_, ok := s.conn.(SecureConn)
	return ok
}

// router returns the session's router, which redirects a TLS client to other nodes' TLS ports.
func (s *Session) router() Router {
	if r := s.srv.opts.Router; !s.TLS() {
		return r
	}
	return s.srv.opts.Router.ForTLS()
}
