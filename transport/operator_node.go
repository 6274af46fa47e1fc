package transport

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"time"
)

// In a cluster a backup, for one, has to talk to each node, and the operator's socket leads to one. So that node passes the connection on:
// from the reply to CLIENT OPERATOR-NODE on, another node serves it as the operator's. It comes there by the port for nodes, which let each
// other in for what they can prove, and not by that for clients. A password for a moment, made by the operator for himself, would do without
// this, but tenants would see a user come and go, and could end what he does; and the tool would need the cluster's certificates.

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
		if to != nil { // else it is this node
			s.relayed, s.ending = to, true
		}
	}
}

// ServeOperator serves a connection by which the operator comes from another node.
func (s *Server) ServeOperator(c net.Conn) { s.accept(operatorConn{c}) }

// relay has another node serve the session from now on: it passes on what either of them sends until one closes.
func (s *Session) relay() {
	to := s.relayed
	s.leaveAll()
	s.out.queue.close()
	stop := context.AfterFunc(s.srv.changes, func() { to.Close() }) // the server waits no longer
	defer stop()
	back := make(chan struct{})
	// Owned by the session, which waits for it. Stops when either connection closes.
	go func() {
		defer close(back)
		_, _ = io.Copy(s.conn, to) // whatever ends it, the other direction is over, too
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
		if errors.Is(err, os.ErrDeadlineExceeded) && !s.srv.closing.Load() && !s.retired.Load() { // the janitor wants memory back
			s.conn.SetReadDeadline(time.Time{})
			err = nil
		}
	}
	to.Close()
	<-back
}
