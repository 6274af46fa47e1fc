package transport

import "github.com/quorate/quorate/fsm"

// A demoted primary closes its clients' connections, because libraries ask a Sentinel for the
// primary when they connect, but not when they get -READONLY. Redis Sentinel uses CLIENT KILL TYPE
// normal and TYPE pubsub for this, which loses the replies to writes in flight. Here, a session ends
// as in a planned stop (drain.go): it first runs the commands that have arrived, and forwards their writes.
// A node that is being removed ends its sessions in the same way.

// Retire closes the connections of ordinary clients and of subscribers, each after its last reply. A blocked
// command is withdrawn without a reply. Retire does not wait for the sessions.
func (s *Server) Retire() {
	for _, c := range s.sessions.all() {
		if k := c.kind(); (k == typeNormal || k == typePubSub) && !c.auth.operator {
			c.retire()
		}
	}
}

// retire closes one connection as Retire does. It is safe for concurrent use.
func (s *Session) retire() {
	s.retired.Store(true)
	if b := s.blocked.Load(); b != nil {
		(*b).End(fsm.Deposed)
		return
	}
	s.interrupt()
}

// currentRole returns the role for the session's next command. For a client that has known this server as
// the primary, it remains the primary until their connection is closed.
func (s *Session) currentRole() Role {
	role := s.srv.role()
	s.sawPrimary = s.sawPrimary || !role.Has(IsReplica)
	if s.sawPrimary && !s.auth.operator && role.Has(RefusesWrites) && (role.Has(Demoted) || s.retired.Load()) {
		s.retired.Store(true)
		return 0
	}
	return role
}
