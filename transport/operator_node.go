package transport

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"time"
)

// The operator socket is a node's local Unix socket for administration, whose connections need no
// password and bypass ACLs. Tools such as backup must reach every node of a cluster, but the
// operator socket leads to only one. After CLIENT OPERATOR-NODE, that node relays the connection to
// another, which serves it as an operator connection. The relay uses the peer port, on which nodes
// already authenticate each other.
//
// A temporary ACL user on the client port would need no relay. But tenants would see that user and
// could kill its connections, and the tool would need the cluster's certificates.

// clientOperatorNode implements CLIENT OPERATOR-NODE node.
func clientOperatorNode(s *Session, args [][]byte) {
	switch open := s.srv.opts.OperatorAt; {
	case !s.auth.operator || s.User() != s.srv.users.Operator():
		s.Error("NOPERM only connections to quorate-operator-socket can reach other nodes as their operator")
	case open == nil:
		s.Error("ERR This instance has cluster support disabled")
	default:
		to, err := open(string(args[2]))
		if err != nil {
			s.Error("TRYAGAIN " + err.Error())
			return
		}
		s.OK()
		if to != nil { // nil means that the target is this node
			s.relayed, s.ending = to, true
		}
	}
}

// ServeOperator serves an operator connection that another node relays.
func (s *Server) ServeOperator(c net.Conn) { s.accept(operatorConn{c}) }

// relay copies bytes between the client and the other node until either closes its connection.
func (s *Session) relay() {
	to := s.relayed
	s.leaveAll()
	s.out.queue.close()
	stop := context.AfterFunc(s.srv.changes, func() { to.Close() }) // shutdown has stopped waiting
	defer stop()
	back := make(chan struct{})
	// Owned by the session, which waits for it. Stops when either connection closes.
	go func() {
		defer close(back)
		_, _ = io.Copy(s.conn, to) // any end of this direction also ends the other
		s.conn.Close()
	}()
	_, err := to.Write(s.in.buf[s.in.start:])
	chunk := make([]byte, 64<<10)
	for err == nil {
		var n int
		n, err = s.in.read(s.conn, chunk, true)
		if n > 0 {
			_, err = to.Write(chunk[:n])
		}
		// A periodic check (janitor.go) interrupts the reads of idle sessions, so that they release
		// their buffers. That does not end the relay.
		if errors.Is(err, os.ErrDeadlineExceeded) && !s.srv.closing.Load() && !s.retired.Load() {
			s.conn.SetReadDeadline(time.Time{})
			err = nil
		}
	}
	to.Close()
	<-back
}
