package transport

import (
	"fmt"
	"strings"
	"sync/atomic"

	"github.com/quorate/quorate/internal/headroom"
)

// This file counts the memory of clients, and limits it in two ways:
//
//   - What a client keeps between its commands, such as a queued transaction, is granted by the
//     process's meter. A command whose state does not fit gets -OOM, and the client stays connected.
//   - maxmemory-clients (Limits.ClientMemory) covers buffers too, and closes the largest clients.
//
// An exact total for the second limit would make all sessions contend for one counter at every
// reply. Instead, sessions report only significant growth. The server adds up their sizes whenever
// that growth may have reached the limit, and once a second.

// errClientState is the reply to a command whose state the node cannot keep.
const errClientState = "OOM the process has no memory left for this client's transaction, watched keys or subscriptions"

// These estimate the bytes for keeping a name, in the session and in the tables of the server.
const (
	bytesPerName = 384
	nameCopies   = 3
)

// namesCost returns the memory for watched keys, subscriptions or tracking prefixes.
func namesCost[T string | []byte](names ...T) (bytes int64) {
	for _, name := range names {
		bytes += bytesPerName + nameCopies*int64(len(name))
	}
	return bytes
}

// clientMemory is the server's count of its clients' memory. It is safe for concurrent use.
type clientMemory struct {
	limits *Limits
	state  atomic.Int64 // The sum of all stateAccounts.
	grown  atomic.Int64 // The growth since the sizes were added up.
	sum    atomic.Int64 // Their sum at that time.
	evict  func()       // Adds them up, and closes clients if they exceed the limit.
}

// grew records that a client holds n more bytes.
func (m *clientMemory) grew(n int64) {
	const leastStep = 64 // Near the limit, the sizes are added up for each such part of it.
	if limit := m.limits.ClientMemory.Load(); limit > 0 && m.grown.Add(n) > max(limit-m.sum.Load(), limit/leastStep) {
		m.evict()
	}
}

// A stateAccount counts one kind of state of a session. It is safe for concurrent use.
type stateAccount struct {
	all  *clientMemory
	size atomic.Int64
}

// smallState is the size of an account that is never refused, so that the transactions of ordinary
// clients work whatever others hold.
const smallState = 16 << 10

// fits reports whether the account may grow by n bytes.
func (a *stateAccount) fits(n int64) bool {
	held, limit := a.all.state.Load(), a.all.limits.TotalInput.Load()
	return a.size.Load()+n <= smallState || (limit == 0 || held+n <= limit) && headroom.FitsState(n, held)
}

// add records a change of the account's size.
func (a *stateAccount) add(n int64) {
	a.size.Add(n)
	if a.all.state.Add(n); n > 0 {
		a.all.grew(n)
	}
}

// clear records that the state is gone.
func (a *stateAccount) clear() {
	if n := a.size.Load(); n != 0 {
		a.add(-n)
	}
}

// stateBytes returns the size of all accounts of the session. It is safe for concurrent use.
func (s *Session) stateBytes() int64 {
	return s.tx.queued.size.Load() + s.tx.watched.size.Load() + s.subs.memory.size.Load() + s.prefixes.size.Load()
}

// evictableBytes returns what the session counts toward maxmemory-clients. It is safe for
// concurrent use.
func (s *Session) evictableBytes() int64 {
	if s.auth.operator || s.following.Load() || s.regionLink.Load() || strings.Contains(s.published().flags, "e") {
		return 0
	}
	return s.in.size.Load() + s.in.queue.held.Load() + s.stateBytes() + s.out.queue.unsent.Load()
}

// evictClients enforces maxmemory-clients. It is safe for concurrent use.
func (s *Server) evictClients() {
	if limit := s.opts.Limits.ClientMemory.Load(); limit > 0 {
		s.memory.grown.Store(0)
		reason := fmt.Sprintf("all clients together exceed maxmemory-clients (%d bytes), and this one holds the most", limit)
		s.memory.sum.Store(s.dropLargest(s.sessions.all(), limit, overClientMemory, reason, (*Session).evictableBytes))
	}
}

// admitsClient reports whether the process has the memory for another connection. The first clients
// are always admitted, so that an administrator can free memory.
func (s *Server) admitsClient() bool {
	const alwaysAdmitted, sessionBytes = 64, 64 << 10
	return s.sessions.len() < alwaysAdmitted || headroom.FitsInput(sessionBytes)
}
