package transport

import (
	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/panics"
)

// A panic in a session closes its connection without a reply: commands of the pipeline may have
// taken effect, and a closed connection is how every client learns that an outcome is unknown.
// Package panics decides whether the process can continue.
//
// A shard recovers from a panic in a read itself, possibly on another node, and replaces the
// replies of the whole batch with an error (fsm.Panicked). That error would be false for a
// command such as SELECT in the same batch, so the session closes the connection then, too.

// greetGuarded runs the TLS handshake, if any. It closes the session if it returns false.
func (s *Session) greetGuarded() (accepted bool) {
	if !panics.Guard("client", s.addr, func() { accepted = s.srv.greet(s) }) {
		s.closeAfterPanic()
	}
	return accepted
}

// serveGuarded serves the session until it is idle or has ended. It closes a session that has ended.
func (s *Session) serveGuarded() (idle bool) {
	switch {
	case !panics.Guard("client", s.addr, func() { idle = s.serve() }):
		s.closeAfterPanic()
	case !idle:
		s.close()
	}
	return idle
}

// closeAfterPanic releases all that the session holds. It is not guarded: if it panics, the process
// exits.
func (s *Session) closeAfterPanic() {
	s.kill()
	if w := s.batch.unit.Waiter; w != nil && w.Blocked() {
		w.End(fsm.Left)
	}
	s.close()
}
