package transport

import "github.com/quorate/quorate/fsm"

// A demoted primary closes its clients' connections, because libraries ask a Sentinel for the
// primary when they connect, but not when they get -READONLY. Redis Sentinel uses CLIENT KILL TYPE
// normal and TYPE pubsub for this, which loses the replies to writes in flight. Here, a session
// ends after its running command, so that the client learns the outcome.

// Retire closes the connections of ordinary clients and of subscribers, each once its running
// command is answered. A blocked command is withdrawn without a reply, as in a planned stop. Retire does
// not wait for the sessions.
func (s *Server) Retire() {
	for _, c := range s.sessions.all() {
		if k := c.kind(); k != typeNormal && k != typePubSub || c.auth.operator {
			continue
		}
		c.retired.Store(true)
		if b := c.blocked.Load(); b != nil {
			(*b).End(fsm.Deposed)
			continue
		}
		c.interrupt()
	}
}
