package transport

// clientOperatorReady implements CLIENT OPERATOR-READY.
func clientOperatorReady(s *Session, _ [][]byte) {
	if !s.auth.operator || s.User() != s.srv.users.Operator() {
		s.Error("NOPERM only connections to quorate-operator-socket can confirm the users")
		return
	}
	if ready := s.srv.opts.OperatorReady; ready != nil {
		ready()
	}
	s.OK()
}
