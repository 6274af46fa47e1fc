package transport

// admissionCache is a data command that was admitted a moment ago, in plain mode. Clients that send many commands at once mostly send the same
// one, and to look at user, server, group and room for each of them took as long as to change a key. So the next one with the name is
// admitted as well, unless something has happened in between that can change the answer: time passes only where a unit runs, and
// the session changes only by commands of its own.
type admissionCache struct {
	node *Node // nil: none
	at   slotLocation
}

// cacheAdmission has the same command admitted again, if that doesn't depend on its arguments.
func (s *Session) cacheAdmission(node *Node, at *slotLocation) {
	if s.User().Rules().Unlimited() && !node.Item.Data.LaterThan(s.srv.opts.Router.Level()) {
		s.admitted = admissionCache{node, *at}
	}
}

func (a *admissionCache) forget() { a.node = nil }
