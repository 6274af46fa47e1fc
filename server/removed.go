package server

// errRemoved ends the process of a node that was removed, with quorate-when-removed exit.
type errRemoved struct{}

// Error implements error.
func (errRemoved) Error() string {
	return "this node was removed from its cluster and exits because quorate-when-removed " +
		"is exit: start it with an empty data directory to rejoin as a new node"
}

// ExitStatus is EX_UNAVAILABLE. Whoever starts servers again when they fail can leave this one alone by it.
func (errRemoved) ExitStatus() int { return 69 }

// endRemoved ends the server when the node was removed, if the configuration says so.
func (s *server) endRemoved() {
	select {
	case <-s.node.Removal.MemberRemoved():
		s.stop()
	case <-s.over:
	}
}

// removed reports whether that has happened.
func (s *server) removed() bool {
	select {
	case <-s.node.Removal.MemberRemoved():
		return true
	default:
		return false
	}
}
