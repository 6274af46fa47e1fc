package peer

import (
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"time"
)

// A stream is a connection of its own for one that a layer above serves: what it carries belongs to nobody here, may take long, and would
// hold up heartbeats among frames. The accepting end says in one field whether it takes the stream: "" or why not. Whoever opens one can do
// there what only a member may, so that a connection on which nothing was proved is none, also where earlier releases make it a link.

var errNoStreams = errors.New("peer: this node serves no streams")

// HandleStreams sets who serves streams. f must return soon; c is its own, and Close breaks it.
func (m *Mux) HandleStreams(f func(c net.Conn)) { m.streams.Store(&f) }

// unknownPurpose is in the refusal of a release that knows no streams.
var unknownPurpose = fmt.Sprintf("unknown purpose %d", purposeStream)

// OpenStream connects with whoever serves streams at a node. Close breaks the connection.
func (m *Mux) OpenStream(nodeID, addr string) (net.Conn, error) {
	addr = m.opts.Resolve(nodeID, addr)
	conn, d, err := m.dial(addr, purposeStream)
	if err != nil && strings.Contains(err.Error(), unknownPurpose) {
		return nil, notDelivered(errors.New("its release is older than 0.6.0 and does not support streams"))
	}
	if err != nil {
		return nil, err
	}
	if d.node != nodeID {
		err = fmt.Errorf("%w: %s is %s, want %s", ErrIdentity, addr, d.node, nodeID)
	} else {
		err = m.isTaken(conn)
	}
	if err != nil {
		m.drop(conn)
		return nil, err
	}
	return &stream{Conn: conn, ended: func() { m.drop(conn) }}, nil
}

// isTaken waits for what the accepting end says to a stream.
func (m *Mux) isTaken(conn net.Conn) error {
	timer := time.AfterFunc(m.opts.DialTimeout, func() { conn.Close() })
	refusal, err := readField(conn)
	switch inTime := timer.Stop(); {
	case !inTime:
		return ErrTimeout
	case err == nil && refusal != "":
		return &RemoteError{Msg: refusal, Refused: true}
	}
	return err
}

// serveStream is the accepting end; conn is closed by the caller.
func (m *Mux) serveStream(conn net.Conn, v visitor) {
	serve, refused := m.streams.Load(), error(nil)
	switch ours := m.cluster(); {
	case ours == "" || ours != v.cluster:
		refused = fmt.Errorf("%w: ours %q, theirs %q", ErrCluster, ours, v.cluster)
	case !v.proof.protected():
		refused = errUnproven
	case serve == nil:
		refused = errNoStreams
	}
	if refused != nil {
		m.refusals.note("stream refused", conn.RemoteAddr(), v.node, refused)
		if _, err := conn.Write(appendField(nil, refused.Error())); err == nil {
			linger(conn)
		}
		return
	}
	if _, err := conn.Write(appendField(nil, "")); err != nil {
		return
	}
	ended := make(chan struct{})
	(*serve)(&stream{Conn: conn, ended: func() { conn.Close(); close(ended) }})
	select {
	case <-ended:
	case <-m.ctx.Done():
	}
}

// stream has somebody know when it is closed.
type stream struct {
	net.Conn
	once  sync.Once
	ended func() // closes Conn
}

// Close implements net.Conn.
func (s *stream) Close() error {
	s.once.Do(s.ended)
	return nil
}
