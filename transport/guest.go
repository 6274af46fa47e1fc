package transport

import (
	"crypto/tls"
	"io"
)

// A client can prove in a way of its own that it may be here: another region does, which is no user. What that way has to remember of the connection lives as
// long as the session.

// Guest returns what SetGuest has attached to a session, or nil.
func (s *Session) Guest() io.Closer { return s.guest }

// SetGuest attaches something to a session, which closes it in the end, and what was there before now. With proven the client needn't log in.
func (s *Session) SetGuest(guest io.Closer, proven bool) {
	if s.guest != nil && s.guest != guest {
		_ = s.guest.Close() // there is nobody to tell
	}
	s.guest, s.auth.authenticated = guest, s.auth.authenticated || proven
}

// Secured returns the state of a session's TLS; nil: it has none.
func (s *Session) Secured() *tls.ConnectionState {
	conn := s.conn
	if either, is := conn.(*eitherConn); is {
		conn = either.now()
	}
	if t, is := conn.(*tlsConn); is {
		state := t.ConnectionState()
		return &state
	}
	return nil
}

// Left reports whether a session's client has closed its connection, or is to be sent away. Safe for concurrent use.
func (s *Session) Left() bool { return s.left() || s.stopping() }
