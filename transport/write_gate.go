package transport

import (
	"slices"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/monotonic"
)

// This file stops clients' writes while the clients are being sent to another node. A client that closes its
// connection then must not miss the reply to a write, or an element that was popped for it.

// WriteGate admits writes. It is safe for concurrent use.
type WriteGate interface {
	// BeginWrite reports whether a write may run now. EndWrite must follow when it has its reply. For
	// a blocked pop, that is at the end of its wait, which Server.FinishWrites brings about.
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
// follows at the end of the pipeline, so that the gate does not stop it between two of its writes.
func (s *Session) beginWrite() bool {
	if gate := s.srv.writeGate(); !s.writing.Load() && gate.BeginWrite() {
		s.lastDeposed = gate.Deposed()
		s.hurried.Store(0) // FinishWrites may have raced with endWrite.
		s.writing.Store(true)
	}
	return s.writing.Load()
}

func (s *Session) endWrite() {
	if s.writing.Swap(false) {
		s.hurried.Store(0)
		s.srv.writeGate().EndWrite()
	}
}

// keepWriting runs between rounds, and calls endWrite unless the pipeline may continue. After an unplanned
// change of primary it always does, because the client may leave before the pipeline ends.
func (s *Session) keepWriting() {
	if s.writing.Load() && (!s.midPipeline() || s.overdueAtGate() || s.srv.writeGate().Deposed() != s.lastDeposed) {
		s.endWrite()
	}
}

// finishWithin is how long a pipeline may continue after FinishWrites. Clients that never wait for their
// replies must stop before the gate stops waiting for them.
const finishWithin = 300 * time.Millisecond

func (s *Session) overdueAtGate() bool {
	at := s.hurried.Load()
	return at != 0 && monotonic.Since(at) >= finishWithin
}

// runWrites runs a batch with a write once the gate admits it. It reports false instead if the client has
// left while the batch waited (abandoned.go). Callers may hold offsets into the unwritten replies.
func (s *Session) runWrites() bool {
	waited := !s.beginWrite() && !onlyRenews(s.batch.unit.Ops)
	if waited {
		for began := time.Now(); !s.beginWrite(); {
			time.Sleep(min(time.Millisecond+time.Since(began)/4, abandonedAfter/10))
		}
	}
	if (s.mayBeLate(s.srv.writeGate().Deposed()) || waited) && s.left() {
		return false
	}
	s.runUnit()
	return true
}

// onlyRenews reports whether all writes are renewals of leases. Those pass a closed gate, because they can
// be repeated safely, and the leases would expire meanwhile.
func onlyRenews(ops []fsm.Op) bool {
	return !slices.ContainsFunc(ops, func(op fsm.Op) bool { return op.Writes() && op.Cmd != renewCommand })
}

// FinishWrites makes the admitted sessions call EndWrite soon. Pipelines run to their end. Blocked writes
// are withdrawn, in all shards, and continue when the WriteGate admits them again.
func (s *Server) FinishWrites() {
	for _, c := range s.sessions.all() {
		if !c.writing.Load() {
			continue
		}
		c.hurried.CompareAndSwap(0, monotonic.Now())
		if b := c.blocked.Load(); b == nil {
			c.interrupt()
		} else if w, ok := (*b).(*fsm.Waiter); ok {
			w.End(fsm.Deposed)
		}
	}
}
