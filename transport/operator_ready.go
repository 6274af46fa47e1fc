package transport

// With quorate-await-operator, a starting server holds back its clients, because permissions may
// have been revoked while it was down. The operator, a management program such as "quorate
// manager", first updates the ACL users, and then sends CLIENT OPERATOR-READY to admit the clients.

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
