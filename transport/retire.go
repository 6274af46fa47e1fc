package transport

import "github.com/quorate/quorate/fsm"

// A server that is no master any more closes the connections of those who took it for one: libraries ask a Sentinel for the
// master when they connect, and not when they get -READONLY. Redis's Sentinel does that by CLIENT KILL TYPE normal and
// TYPE pubsub. CLIENT KILL cuts a client off at once, and the reply to a write that is under way is lost. Here the session
// ends behind the command that it runs, so that its client knows what has become of it.

// Retire closes the connections of ordinary clients and of subscribers, each once its running command is answered. It doesn't
// wait for them.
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
