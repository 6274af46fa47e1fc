package transport

import "net"

// Operator connections come from a listener that only the machine's operator can reach. They bypass
// ACLs, so that neither a default password nor an ACL file without an administrator can lock the
// operator out. AUTH switches such a connection to a user, for example to test permissions, and
// RESET switches it back.

// operatorsFree is how many operator connections are exempt from maxclients and may use reserved
// file descriptors. Further ones count as clients, so that a program that leaks connections cannot
// exhaust the node's descriptors.
const operatorsFree = 8

// ListenOperator wraps l so that Serve treats its connections as the operator's.
func ListenOperator(l net.Listener) net.Listener { return operatorListener{l} }

type operatorListener struct{ net.Listener }

// operatorConn marks an operator's connection until accept unwraps it.
type operatorConn struct{ net.Conn }

// Accept implements net.Listener.
func (l operatorListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return operatorConn{c}, nil
}

// reaches reports whether the session may see, kill or unblock c. Clients never reach an operator's
// session, or anyone with a password could prevent its change by killing the operator's connections
// in a loop. A session always reaches itself. An operator who acts as a user reaches only what that
// user would. On other nodes, which have their own operator sockets, a command reaches only
// clients. It is safe for concurrent use.
func (s *Session) reaches(c *Session) bool {
	return !c.auth.operator || c == s || s.User() == s.srv.users.Operator()
}

// operatorMessages returns the limit for an operator's unread output, or 0 for none. Directives set
// neither this limit nor an idle timeout, because anyone who can change them could then close the
// operator's connections.
func operatorMessages(subscribed bool) int64 {
	if subscribed { // other clients can publish without limit
		return 32 << 20
	}
	return 0
}

// beOperator turns a new session into an operator's. Its commands are excluded from the statistics,
// which a program that polls every second would otherwise dominate.
func (s *Session) beOperator() {
	s.auth.operator, s.out.exempt, s.counts = true, true, &counters{}
	s.report.observer, s.report.counts = nil, s.counts
	s.auth.beDefault()
}
