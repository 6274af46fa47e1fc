package store

import (
	"sync"
	"time"
)

// An applyPause keeps entries from being applied while a snapshot is written, so that the snapshot
// needs no memory for overwritten values. Snapshots normally run concurrently with writes. The
// pause is used only if the previous attempt ran out of memory.
//
// Between beginning a snapshot and writing it, the Raft library asks its main loop for the
// configuration. That loop may itself be waiting for entries to be applied, so this first wait has
// a timeout.
type applyPause struct {
	mu       sync.Mutex
	starting chan struct{} // Closed once mu is held. Owned by the state machine's goroutine.
}

// pauseStartTimeout is the timeout of that first wait.
const pauseStartTimeout = 2 * time.Second

// begin starts a pause. The caller passes the result to during.
func (p *applyPause) begin() chan<- struct{} {
	p.starting = make(chan struct{})
	return p.starting
}

// during continues a pause until write returns.
func (p *applyPause) during(starting chan<- struct{}, write func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	close(starting)
	write()
}

// enter waits until an entry may be applied. leave must follow.
func (p *applyPause) enter() {
	if p.starting != nil {
		select {
		case <-p.starting:
		case <-time.After(pauseStartTimeout):
		}
		p.starting = nil
	}
	p.mu.Lock()
}

func (p *applyPause) leave() { p.mu.Unlock() }
