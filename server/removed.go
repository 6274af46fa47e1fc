package server

// errRemoved is the exit error of a removed node if quorate-when-removed is exit.
type errRemoved struct{}

// Error implements error.
func (errRemoved) Error() string {
	return "this node was removed from its cluster and exits because quorate-when-removed " +
		"is exit: start it with an empty data directory to rejoin as a new node"
}

// ExitStatus returns EX_UNAVAILABLE, so that a supervisor can be configured not to restart the
// node.
func (errRemoved) ExitStatus() int { return 69 }

// stopWhenRemoved stops the server once the node is removed, if quorate-when-removed is exit.
func (s *server) stopWhenRemoved() {
	select {
	case <-s.node.Removal.MemberRemoved():
		s.stop()
	case <-s.done:
	}
}

// removed reports whether the server is exiting because the node was removed.
func (s *server) removed() bool {
	select {
	case <-s.node.Removal.MemberRemoved():
		return true
	default:
		return false
	}
}
