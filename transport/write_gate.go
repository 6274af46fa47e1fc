package transport

import (
	"time"

	"github.com/quorate/quorate/fsm"
)

// This file stops clients' writes while the clients are being sent to another node. A client that closes its
// connection then must not miss the reply to a write, or an element that was popped for it.

// WriteGate admits writes. It is safe for concurrent use.
type WriteGate interface {
	// BeginWrite reports whether a write may run now. EndWrite must follow when it has its reply. For
	// a blocked pop, that is at the end of its wait, which Server.SuspendPops brings about.
	BeginWrite() bool
	EndWrite()
	// Deposed returns when this node last lost the primary's role without handing it over, as a reading
	// of package monotonic, or 0.
	Deposed() int64
}

// openGate is the WriteGate of a server that has none.
type openGate struct{}

func (openGate) BeginWrite() bool { return true }
func (openGate) EndWrite()        {}
func (openGate) Deposed() int64   { return 0 }

func (s *Server) writeGate() WriteGate {
	if s.opts.Writes == nil {
		return openGate{}
	}
	return s.opts.Writes
}

// beginWrite reports whether the session may write, and if so, counts it as writing until endWrite. That
// follows at the end of the round, so that the gate never stops a pipeline between two of its writes.
func (s *Session) beginWrite() bool {
	if !s.writing.Load() && s.srv.writeGate().BeginWrite() {
		s.writing.Store(true)
	}
	return s.writing.Load()
}

func (s *Session) endWrite() {
	if s.writing.Swap(false) {
		s.srv.writeGate().EndWrite()
	}
}

// runWrites runs a batch with a write once the gate admits it. It reports false instead if the client has
// left while the batch waited (abandoned.go). Callers may hold offsets into the unwritten replies.
func (s *Session) runWrites() bool {
	waited := false
	if !s.beginWrite() {
		began := time.Now()
		for !s.beginWrite() {
			time.Sleep(min(time.Millisecond+time.Since(began)/4, abandonedAfter/10))
		}
		waited = time.Since(began) >= abandonedAfter
	}
	if (s.mayBeLate(s.srv.writeGate().Deposed()) || waited) && s.left() {
		return false
	}
	s.runUnit()
	return true
}

// SuspendPops withdraws the waits of blocked writes, in all shards. They continue when the WriteGate
// admits them again.
func (s *Server) SuspendPops() {
	for _, c := range s.sessions.all() {
		if b := c.blocked.Load(); b != nil && c.writing.Load() {
			if w, ok := (*b).(*fsm.Waiter); ok {
				w.End(fsm.Deposed)
			}
		}
	}
}
