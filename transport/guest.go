package transport

import (
	"crypto/tls"
	"io"
)

// A guest is a client that authenticates with its own protocol instead of as a user, as another
// region does. That protocol can attach its state to the session.

// Guest returns what SetGuest has attached to a session, or nil.
func (s *Session) Guest() io.Closer { return s.guest }

// SetGuest attaches guest to the session, which closes it when it ends. A previous guest is closed
// now. If proven is true, the client need not log in, and no longer counts as a connected client.
func (s *Session) SetGuest(guest io.Closer, proven bool) {
	if s.guest != nil && s.guest != guest {
		_ = s.guest.Close() // no caller could act on the error
	}
	s.guest, s.auth.authenticated = guest, s.auth.authenticated || proven
	if proven {
		s.regionLink.Store(true)
	}
}

// Secured returns the session's TLS state, or nil if it does not use TLS.
func (s *Session) Secured() *tls.ConnectionState {
	conn := s.conn
	if either, is := conn.(*eitherConn); is {
		conn = either.current()
	}
	if t, is := conn.(*tlsConn); is {
		state := t.ConnectionState()
		return &state
	}
	return nil
}

// Left reports whether the client has disconnected or is about to be disconnected. It is safe for
// concurrent use.
func (s *Session) Left() bool { return s.left() || s.stopping() }

// Disconnected is like Left, but stays false while a server that stops still owes the client a reply.
func (s *Session) Disconnected() bool { return s.left() || s.killed.Load() }
