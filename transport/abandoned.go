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

// mayResendAll reports whether no command of the pipeline has had an effect. A client whose write was
// dropped then gets none of its remaining replies. It may still be reading, and ioredis resends a pipeline
// or transaction only if all of it is unanswered.
func (s *Session) mayResendAll() bool {
	s.pipeline.endPart(s.in.received)
	return s.pipeline.wrote.IsZero()
}

// A command can also wait where the session cannot time it: in the socket of a frozen process, or at its
// client while the network is down. The first write on a connection from before such an interruption
// therefore counts as having waited long.

const (
	// resentFor is how long after an interruption TCP may deliver what was sent during it.
	resentFor = 2 * time.Minute
	// closeFollows is the time for the end of a connection to arrive after its last command.
	closeFollows = 50 * time.Millisecond
	// readWithin is how long a thawed process may take to read what has arrived.
	readWithin = 2 * time.Second
)

// mayBeLate reports, once for each interruption, whether it may have delayed the session's commands.
// deposed is the result of WriteGate.Deposed.
func (s *Session) mayBeLate(deposed int64) bool {
	delays := func(at int64, within time.Duration) bool { // The system accepts connections for a frozen process.
		return at > s.lateChecked && monotonic.Since(at) < within && monotonic.Of(s.created) < at+int64(abandonedAfter)
	}
	if delays(deposed, resentFor) {
		time.Sleep(closeFollows)
	} else if !delays(s.srv.freezes.last(), readWithin) {
		return false
	}
	s.lateChecked = monotonic.Now()
	return true
}

// freezes notices that the process was frozen, because the janitor is then late.
type freezes struct {
	due    atomic.Int64 // When the janitor should wake, in monotonic ns. 0 while it works.
	thawed atomic.Int64 // When it last woke too late.
}

// frozenAfter is how late the janitor must be. A shorter freeze causes no failover.
const frozenAfter = time.Second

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

// last returns when the last freeze ended, in monotonic ns, or 0.
func (f *freezes) last() int64 {
	if now := monotonic.Now(); f.late(now) { // The janitor has yet to run.
		return now
	}
	return f.thawed.Load()
}
