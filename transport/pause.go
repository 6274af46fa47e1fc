package transport

import (
	"bytes"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/command"
)

// pause is what CLIENT PAUSE asked for. Safe for concurrent use.
type pause struct {
	on atomic.Bool // false: there is none, which is all that commands look at

	mu    sync.Mutex
	until time.Time
	all   bool          // reads too
	ended chan struct{} // closed when the pause is over or another takes its place
}

// begin starts a pause or makes the one that is there longer and, with all,
// stricter: what was promised to an earlier caller holds.
func (p *pause) begin(until time.Time, all bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if time.Now().Before(p.until) {
		all = all || p.all
		if p.until.After(until) {
			until = p.until
		}
	}
	p.signal()
	p.until, p.all = until, all
	p.ended = make(chan struct{})
	p.on.Store(true)
}

func (p *pause) end() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.until, p.all = time.Time{}, false
	p.signal()
	p.on.Store(false)
}

func (p *pause) signal() {
	if p.ended != nil {
		close(p.ended)
		p.ended = nil
	}
}

// left returns for how long a command has to wait, and what closes when that
// may have changed.
func (p *pause) left(writes bool) (time.Duration, <-chan struct{}) {
	p.mu.Lock()
	defer p.mu.Unlock()
	left := time.Until(p.until)
	if left <= 0 {
		p.on.Store(false)
	}
	if left <= 0 || !p.all && !writes {
		return 0, nil
	}
	return left, p.ended
}

// Paused reports whether clients' writes are held back: nothing shall change
// then, so nothing expires or is evicted either.
func (s *Server) Paused() bool {
	if !s.pause.on.Load() {
		return false
	}
	left, _ := s.pause.left(true)
	return left > 0
}

// pauseLook is how often a waiting session looks whether it has been killed.
const pauseLook = 100 * time.Millisecond

// waitPause waits while the command is paused, and reports whether it was. What came before it is answered
// first.
func (s *Session) waitPause(node *Node, args [][]byte) bool {
	if !s.srv.pause.on.Load() {
		return false
	}
	writes := s.commandAccess(node, args) > command.AccessReads
	if s.auth.operator && !writes {
		return false // he must be able to end it
	}
	left, ended := s.srv.pause.left(writes)
	if left <= 0 {
		return false
	}
	if s.probe != nil {
		return true
	}
	s.flush()
	if !s.write() || s.gone.Load() {
		s.killed.Store(true)
		return true
	}
	s.srv.paused.Add(1)
	defer s.srv.paused.Add(-1)
	s.out.queue.rest()
	for left > 0 && !s.abandonsWait() {
		t := time.NewTimer(min(left, pauseLook))
		select {
		case <-ended:
		case <-t.C:
		}
		t.Stop()
		s.leftWaiting()
		left, ended = s.srv.pause.left(writes)
	}
	s.out.queue.begin()
	return true
}

// clientPause implements CLIENT PAUSE timeout [WRITE | ALL].
func clientPause(s *Session, args [][]byte) {
	all := true
	if len(args) > 4 {
		s.Error("ERR unknown subcommand or wrong number of arguments for '" + cString(args[1], 128) + "'. Try CLIENT HELP.")
		return
	}
	if len(args) == 4 {
		switch {
		case bytes.EqualFold(args[3], []byte("WRITE")):
			all = false
		case bytes.EqualFold(args[3], []byte("ALL")):
		default:
			s.Error("ERR CLIENT PAUSE mode must be WRITE or ALL")
			return
		}
	}
	ms, ok := s.timeoutArg(args[2])
	if !ok {
		return
	}
	// The longest pause is a hundred years, which no duration overflows at.
	s.srv.pause.begin(time.Now().Add(time.Duration(min(ms, 100*365*24*3600*1000))*time.Millisecond), all)
	s.others.ask("CLIENT PAUSE", args)
	s.OK()
}

// clientUnpause implements CLIENT UNPAUSE.
func clientUnpause(s *Session, args [][]byte) {
	s.srv.pause.end()
	s.others.ask("CLIENT UNPAUSE", args)
	s.OK()
}
