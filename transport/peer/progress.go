package peer

import (
	"context"
	"encoding/binary"
	"io"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/slots"
)

// This file keeps a slow transfer between nodes from being mistaken for a failed node. Raft
// messages and other calls share a connection, on which each is sent as a frame. A large frame on a
// slow link delays its own answer, and every heartbeat behind it. Its receiver therefore sends a
// notice while bytes arrive, and both ends count that as a sign of life. An AppendEntries with
// entries therefore needs no deadline: it fails only if nothing moves on its connection.
//
// A deadline that grows with the size would be simpler, but it assumes a bandwidth. Below that, the
// transfer starts again forever. The sender's own writes prove little, because they end in a buffer.
//
// A notice is a frame of kindWorking for a request, or of kindCancel for an answer. It holds the
// number of new bytes (u32). Its call number is 0, which belongs to no call, so it cancels nothing
// and earlier releases ignore it.

const (
	noticeInterval  = 100 * time.Millisecond
	longestTransfer = 30 * time.Minute // Other traffic must not extend a timeout forever.
	noDeadline      = 24 * time.Hour
)

// frameSource is the input of a frameReader.
type frameSource struct {
	io.Reader
	advanced func(bytes int) // Called at most once per noticeInterval while a frame arrives. It may be nil.

	midFrame bool
	noticed  time.Time
	bytes    int // Since then.
}

// Read implements io.Reader.
func (s *frameSource) Read(b []byte) (int, error) {
	n, err := s.Reader.Read(b)
	if n == 0 || !s.midFrame || s.advanced == nil {
		return n, err
	}
	if s.bytes += n; time.Since(s.noticed) >= noticeInterval {
		s.advanced(s.bytes)
		s.noticed, s.bytes = time.Now(), 0
	}
	return n, err
}

// lastAdvance is when a connection last sent or received a notice. It is safe for concurrent use.
type lastAdvance struct{ at atomic.Pointer[time.Time] }

func (a *lastAdvance) note() { a.at.Store(new(time.Now())) }

func (a *lastAdvance) within(d time.Duration) bool {
	at := a.at.Load()
	return at != nil && time.Since(*at) < d
}

// answerAdvanced is called while a large answer arrives.
func (c *outgoing) answerAdvanced(bytes int) {
	c.advance.note()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.received++ // The check for silent connections counts this like a whole frame.
	c.signalLocked(kindCancel, appendUint32(nil, uint32(bytes)))
}

// requestAdvanced is called while a large request arrives.
func (s *incoming) requestAdvanced(bytes int) {
	s.advance.note()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.reads++ // As in answerAdvanced.
	s.signalLocked(kindWorking, appendUint32(nil, uint32(bytes)))
}

// noticeArrived records a notice from the other end of a connection.
func (m *Mux) noticeArrived(o *outbox, body []byte) {
	if len(body) == 4 {
		o.advance.note()
		m.delivered.Add(uint64(binary.BigEndian.Uint32(body)))
	}
}

// Delivered returns about how many bytes of large messages this node has sent to others. A test of
// the node's network uses it to credit other traffic that fills the link.
func (m *Mux) Delivered() uint64 { return m.delivered.Load() }

// TransferContext is like context.WithTimeout for a call that may carry much data, or wait for its
// replication. The timeout does not expire while a transfer to or from the node advances. If nodeID is
// "", any node counts.
func (m *Mux) TransferContext(parent context.Context, nodeID string, timeout time.Duration) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithTimeout(parent, longestTransfer)
	var check func()
	check = func() {
		if ctx.Err() == nil && m.transferring(nodeID, timeout) {
			time.AfterFunc(timeout/4, check)
		} else {
			cancel()
		}
	}
	timer := time.AfterFunc(timeout, check)
	return ctx, func() { timer.Stop(); cancel() }
}

// extend restarts the timer of a call that is still pending. It is called instead of failing the
// call if its timeout expires while a transfer advances.
func (c *outgoing) extend(k *call) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if k.pending {
		k.timer.Reset(k.limit / 4)
	}
}

func (m *Mux) transferring(nodeID string, within time.Duration) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	for s := range m.incoming {
		if (nodeID == "" || s.node == nodeID) && s.advance.within(within) {
			return true
		}
	}
	for _, l := range m.links {
		if c := l.conn.Load(); c != nil && (nodeID == "" || c.node == nodeID) && c.advance.within(within) {
			return true
		}
	}
	return false
}

// signalLocked sends a frame that belongs to no call.
func (o *outbox) signalLocked(kind byte, body []byte) {
	if o.overflowLocked(headerLen) != nil {
		return
	}
	start := len(o.small)
	o.small = append(beginFrame(o.small, kind, 0), body...)
	endFrame(o.small, start, 0)
	o.queued += len(o.small) - start
	o.flushLocked(false)
}

// SendingTo reports whether a transfer has advanced within d on the connection that carries
// heartbeats to a member. The leader's failure detector counts that as an answer from the member.
func (g *GroupTransport) SendingTo(id raft.ServerID, target raft.ServerAddress, d time.Duration) bool {
	c := g.connection(id, target)
	return c != nil && c.advance.within(d)
}

// ReceivingFrom is the counterpart of SendingTo at the other end.
func (g *GroupTransport) ReceivingFrom(id raft.ServerID, d time.Duration) bool {
	for _, s := range g.m.incomingFrom(slots.NodeOf(string(id))) {
		if s.advance.within(d) {
			return true
		}
	}
	return false
}

func (m *Mux) incomingFrom(nodeID string) (all []*incoming) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for s := range m.incoming {
		if s.node == nodeID {
			all = append(all, s)
		}
	}
	return all
}
