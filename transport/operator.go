package transport

import "net"

// An operator's connection comes from a listener that only the operator of the machine reaches. It is outside of ACL, so that no
// change of the users can lock him out: neither the default user's password nor an ACL file without any administrator. AUTH
// makes it a user's, for who wants to see what that user may do, and RESET the operator's again.

// operatorsFree is how many connections of operators there may be beside maxclients, and with descriptors that clients don't
// get. More of them count as any client's, so that a program that forgets to close them doesn't take the node's.
const operatorsFree = 8

// ListenOperator returns l with the operator's connections, for Serve.
func ListenOperator(l net.Listener) net.Listener { return operatorListener{l} }

type operatorListener struct{ net.Listener }

// operatorConn tells accept whose connection it is. Nobody else sees it.
type operatorConn struct{ net.Conn }

// Accept implements net.Listener.
func (l operatorListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return operatorConn{c}, nil
}

// reaches reports whether the session may see another one, end it, or interrupt it. Clients never reach an operator's: who knows a
// password could otherwise keep the operator from changing it, by ending his connections in a loop. A session reaches itself, and an
// operator who acts as a user no more than that user would. Operators of other nodes are there by sockets of their own: a command that
// asks those nodes' servers, too, reaches their clients only. Safe for concurrent use.
func (s *Session) reaches(c *Session) bool {
	return !c.auth.operator || c == s || s.User() == s.srv.users.Operator()
}

// operatorMessages returns how much the operator may leave unread, 0 for no limit. Directives don't say it, nor when he has been idle for too
// long: whoever may set them could end each of his connections.
func operatorMessages(subscribed bool) int64 {
	if subscribed { // there is no end to what others publish
		return 32 << 20
	}
	return 0
}

// beOperator makes a session that has just connected the operator's. What he does is no part of the figures that clients read: a program
// that looks at a server each second would be most of what they say.
func (s *Session) beOperator() {
	s.auth.operator, s.counts = true, &counters{}
	s.report.observer, s.report.counts = nil, s.counts
	s.auth.beDefault()
}
