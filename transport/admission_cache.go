package transport

// admissionCache holds a session's last data command that was admitted, which means that it passed
// the checks that precede execution (admission.go). It is not used in cluster mode. Pipelines
// mostly repeat one command, and checking the user, server, shard and free space each time costs as
// much as changing a key. The next command with the same name therefore skips the checks. The cache
// is cleared after anything that takes time or changes the session: when a batch runs, when the
// session starts on newly arrived input, and when a connection command such as AUTH runs.
type admissionCache struct {
	node *Node // nil if the cache is empty
	at   slotLocation
}

// cacheAdmission caches an admitted command, unless its admission depends on its arguments.
func (s *Session) cacheAdmission(node *Node, at *slotLocation) {
	if s.User().Rules().Unlimited() && !node.Item.Data.LaterThan(s.srv.opts.Router.Level()) {
		s.admitted = admissionCache{node, *at}
	}
}

func (a *admissionCache) forget() { a.node = nil }
