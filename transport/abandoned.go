package transport

import (
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/monotonic"
)

// Commands that have arrived normally run even if their client has disconnected, as in Redis: some
// clients send commands and close without reading. But libraries also close a connection after a
// timeout, or when a Sentinel reports a new primary, and then retry the command. To avoid running
// it twice, a command that has waited long is dropped if its client has disconnected, along with
// all later ones. Redis does the same for clients that a failover or CLIENT PAUSE has blocked.
//
// The server cannot distinguish a closed connection from a half-closed one.

// abandonedAfter is how long a command must have waited before it can be dropped. Commands start
// sooner unless a disk, the network or an election delays them.
const abandonedAfter = 250 * time.Millisecond

// abandoned reports whether the session's batch has waited for abandonedAfter and its client has
// disconnected. If so, it ends the session. It is safe for concurrent use while a shard holds the
// batch.
func (s *Session) abandoned() bool {
	if monotonic.Since(s.sentUnit.Load()) < abandonedAfter || !s.left() {
		return false
	}
	s.killed.Store(true)
	return true
}

// WriteGate delays writes while clients are being sent to another node. It is safe for concurrent use.
type WriteGate interface {
	// BeginWrite reports whether a batch with a write may run now. EndWrite must then follow.
	BeginWrite() bool
	EndWrite()
}

// openGate is the WriteGate of a server that has none.
type openGate struct{}

func (openGate) BeginWrite() bool { return true }
func (openGate) EndWrite()        {}

func (s *Server) writeGate() WriteGate {
	if s.opts.Writes == nil {
		return openGate{}
	}
	return s.opts.Writes
}

// runWrites runs a batch with a write once the gate admits it. It reports false instead if the session
// has ended, or if its client has left while the batch waited here or in the socket of a frozen process.
func (s *Session) runWrites() bool {
	gate := s.srv.writeGate()
	waited := s.srv.freezes.delayed(s.used)
	if !gate.BeginWrite() {
		began := time.Now()
		if !s.write() { // The client would resend the commands whose replies are still here.
			return false
		}
		for !gate.BeginWrite() {
			time.Sleep(min(time.Millisecond+time.Since(began)/4, abandonedAfter/10))
		}
		waited = waited || time.Since(began) >= abandonedAfter
	}
	defer gate.EndWrite()
	if waited && s.left() {
		return false
	}
	s.runUnit()
	return true
}

// freezes notices that the process was frozen, by the janitor's being late. The time at which a command
// arrived is unknown then. Only some systems record it for a socket, and none while the machine is paused.
type freezes struct {
	due    atomic.Int64 // When the janitor should wake, in monotonic ns. 0 while it works.
	thawed atomic.Int64 // When it last woke too late.
}

const (
	// frozenAfter is how late the janitor must be. A shorter freeze causes no failover.
	frozenAfter = time.Second
	// thawTime is how long commands from the time of a freeze may take to be read.
	thawTime = 5 * time.Second
)

func (f *freezes) sleep() { f.due.Store(monotonic.Now() + int64(janitorEvery)) }

func (f *freezes) wake() {
	if f.late(monotonic.Now()) {
		f.thawed.Store(monotonic.Now())
	}
	f.due.Store(0)
}

func (f *freezes) late(now int64) bool {
	due := f.due.Load()
	return due != 0 && now-due > int64(frozenAfter)
}

// delayed reports whether a freeze may have delayed the commands of a session that was last active at
// the given time.
func (f *freezes) delayed(active time.Time) bool {
	now := monotonic.Now()
	if f.late(now) { // The janitor has yet to run.
		return true
	}
	thawed := f.thawed.Load()
	return now-thawed < int64(thawTime) && monotonic.Of(active) < thawed+int64(abandonedAfter)
}
