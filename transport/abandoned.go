package transport

import (
	"time"
)

// A client that has closed its connection can't hear the answers to what it has sent. What has arrived runs nevertheless, as in Redis:
// some clients send their commands, close, and never read. But libraries close a connection when an answer takes too long, or when a
// Sentinel names another master, and then repeat the command. So what has had to wait for long isn't begun once its client has gone,
// and nor is what the client has sent behind it. Redis does so to clients that wait while a failover or CLIENT PAUSE holds them up.
//
// Nobody can tell a client that has closed its connection from one that has only said that it sends nothing more.

// abandonedAfter is how long a command must have waited. It begins sooner than that unless a disk, a link or an election holds it up.
const abandonedAfter = 250 * time.Millisecond

// abandoned reports whether the client has closed its connection while the session's unit waited for long, and ends the session then.
// Safe for concurrent use, while a group has the unit.
func (s *Session) abandoned() bool {
	if time.Now().UnixNano()-s.sentUnit.Load() < int64(abandonedAfter) || !s.left() {
		return false
	}
	s.killed.Store(true)
	return true
}
