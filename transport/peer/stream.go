package peer

import (
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"time"
)

// A stream is a dedicated peer connection that carries opaque bytes for a higher layer, such as a
// relayed operator session. On the multiplexed connection, such long transfers would delay
// heartbeats. After the handshake, the acceptor sends one field: "" to accept the stream, or the
// reason for refusing it.
//
// A stream grants a member's privileges. The peer must therefore be local or authenticated: the
// exception for upgrades in admit.go does not apply.

var errNoStreams = errors.New("peer: this node serves no streams")

// HandleStreams sets the handler for incoming streams. f owns c and must return promptly. Mux.Close
// also closes c.
func (m *Mux) HandleStreams(f func(c net.Conn)) { m.streams.Store(&f) }

// unknownPurpose is part of the refusal from a release that does not support streams.
var unknownPurpose = fmt.Sprintf("unknown purpose %d", purposeStream)

// OpenStream connects to a node's stream handler. Mux.Close also closes the connection.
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
		err = m.awaitStreamAccept(conn)
	}
	if err != nil {
		m.drop(conn)
		return nil, err
	}
	return &stream{Conn: conn, onClose: func() { m.drop(conn) }}, nil
}

// awaitStreamAccept waits up to DialTimeout for the peer to accept or refuse a stream.
func (m *Mux) awaitStreamAccept(conn net.Conn) error {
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

// serveStream passes an incoming stream to the handler and waits for it to end. The caller closes
// conn.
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
	(*serve)(&stream{Conn: conn, onClose: func() { conn.Close(); close(ended) }})
	select {
	case <-ended:
	case <-m.ctx.Done():
	}
}

// stream is a connection that runs a callback on its first Close.
type stream struct {
	net.Conn
	once    sync.Once
	onClose func() // closes Conn
}

// Close implements net.Conn.
func (s *stream) Close() error {
	s.once.Do(s.onClose)
	return nil
}
