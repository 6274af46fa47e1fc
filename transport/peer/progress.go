package peer

import (
	"io"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/slots"
)

// A large frame on a slow link delays its own answer, and every heartbeat behind it. Its receiver
// therefore sends a notice while bytes arrive, and both ends count that as a sign of life. Entries
// need no deadline then: they fail only with a connection on which nothing moves.
//
// A deadline that grows with the size would be simpler, but it assumes a bandwidth. Below that, the
// transfer starts again forever. The sender's own writes prove little, because they end in a buffer.
//
// Notices have the call number 0, so earlier releases ignore them.

const (
	noticeInterval = 100 * time.Millisecond
	noDeadline     = 24 * time.Hour
)

// frameSource is the input of a frameReader.
type frameSource struct {
	io.Reader
	advanced func() // Called at most once per noticeInterval while a frame arrives. It may be nil.

	midFrame bool
	noticed  time.Time
}

// Read implements io.Reader.
func (s *frameSource) Read(b []byte) (int, error) {
	n, err := s.Reader.Read(b)
	if n > 0 && s.midFrame && s.advanced != nil && time.Since(s.noticed) >= noticeInterval {
		s.noticed = time.Now()
		s.advanced()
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
func (c *outgoing) answerAdvanced() {
	c.advance.note()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.received++
	c.signalLocked(kindCancel)
}

// requestAdvanced is called while a large request arrives.
func (s *incoming) requestAdvanced() {
	s.advance.note()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.reads++
	s.signalLocked(kindWorking)
}

// signalLocked sends an empty frame that belongs to no call.
func (o *outbox) signalLocked(kind byte) {
	if o.overflowLocked(headerLen) != nil {
		return
	}
	start := len(o.small)
	o.small = beginFrame(o.small, kind, 0)
	endFrame(o.small, start, 0)
	o.queued += headerLen
	o.flushLocked(false)
}

// SendingTo reports whether a transfer has advanced within d on the connection that carries
// heartbeats to a member.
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
