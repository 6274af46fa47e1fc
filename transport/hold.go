package transport

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/command"
)

// hold delays commands while a server checks whether it must replicate another server. Until then,
// its replies could be wrong and its writes could be lost. Clients wait as they would for a server
// that is still starting.
type hold struct {
	on    atomic.Bool
	mu    sync.Mutex
	ended chan struct{} // closed by Release; guarded by mu
}

// Hold makes commands that need data wait until Release.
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

// awaitRelease sends the replies to earlier commands and waits until the hold ends. Commands that
// are allowed during loading do not wait. Nor does PING, with which other nodes begin their
// handshake. If data is still being loaded, which may take long, the command is refused instead.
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
