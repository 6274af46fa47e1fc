package transport

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/command"
)

// hold keeps commands from a server that may turn out to belong to others: what it would answer by itself could be wrong, and what it
// would write could be lost. Clients wait, as for a server that isn't there yet.
type hold struct {
	on    atomic.Bool
	mu    sync.Mutex
	ended chan struct{} // closed by Release; guarded by mu
}

// Hold has commands that need data wait until Release.
func (s *Server) Hold() {
	h := &s.hold
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.ended == nil {
		h.ended = make(chan struct{})
		h.on.Store(true)
	}
}

// Release ends Hold.
func (s *Server) Release() {
	h := &s.hold
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.ended != nil {
		h.on.Store(false)
		close(h.ended)
		h.ended = nil
	}
}

// awaitRelease waits while commands are held back, but for those that also run while data is loaded, and PING: other nodes begin with
// that. What came before is answered first. A command that needs data which is still being loaded is refused, as that may take long.
func (s *Session) awaitRelease(node *Node) (refusal string) {
	h := &s.srv.hold
	if !h.on.Load() || node.Spec.Flags.Has(command.Loading) || node.Spec.Name == "PING" {
		return ""
	}
	if s.refusesLoading(node) {
		return errLoading
	}
	if s.probe != nil {
		return wouldWait
	}
	s.flush()
	if !s.write() || s.gone.Load() {
		s.killed.Store(true)
		return ""
	}
	s.out.queue.rest()
	defer s.out.queue.begin()
	t := time.NewTicker(pauseLook)
	defer t.Stop()
	for !s.abandonsWait() {
		h.mu.Lock()
		ended := h.ended
		h.mu.Unlock()
		if ended == nil {
			break
		}
		select {
		case <-ended:
		case <-t.C:
			s.leftWaiting()
		}
	}
	return ""
}
