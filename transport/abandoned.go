package transport

import (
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
