package transport

// admissionCache holds a session's last data command that was admitted, which means that it passed
// the checks that precede execution (admission.go). It is not used in cluster mode. Pipelines
// mostly repeat one command, and checking the user, server, shard and free space each time costs as
// much as changing a key. The next command with the same name therefore skips the checks. The cache
// is cleared whenever their result could change: when time passes because a batch runs or a round
// begins, and when a connection command changes the session.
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
