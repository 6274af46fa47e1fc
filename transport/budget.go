package transport

import (
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/budget"
	"github.com/quorate/quorate/internal/knob"
	"github.com/quorate/quorate/internal/monotonic"
)

// This file keeps many clients with large requests or replies from exhausting a node's memory. A
// request above 1 MiB is copied several times on its way through the log, and a reply stays in
// memory until the client reads it. A per-client limit does not bound the total, and a global limit
// that closes the client that exceeds it would hit ordinary clients. Large requests therefore have
// one common budget, and large replies another. A session reserves a part of a budget, called its
// share. If it needs more than is left, it waits, with the rest of its request in the socket or its
// reads not yet run. Small requests and replies bypass the budgets. If the buffers of small requests
// together exceed the budget, those above a few KiB need a share too.
//
// No session waits forever. The oldest share may always grow, which guarantees progress, and
// clients that hold a share without transferring data are closed while others wait.

// largeData returns the size above which a request or reply needs a share.
func largeData() int { return knob.LargeData.Of(1 << 20) }

const (
	// contendedTimeout is how long a client that holds a share may move less than leastMove while
	// others wait.
	contendedTimeout = 10 * time.Second
	leastMove        = 256 << 10
)

// share is a session's part of one of these budgets. The session's goroutine owns it.
type share struct {
	budget.Share
	stopping func() bool

	// slow is the time, in monotonic ns, since which the client has transferred less than leastMove. It
	// is 0 while the session is not waiting for the client.
	slow  atomic.Int64
	moved int64 // bytes transferred since slow
}

// take grows the share by n bytes, waiting for its turn if necessary. It returns false if it would
// have to wait and patient is false, or if the session is stopping.
func (s *share) take(n int64, patient bool) bool {
	if patient {
		return s.Await(n, s.stopping)
	}
	return s.Try(n)
}

// stuck reports whether the client holds the share without making progress while others wait. It is
// safe for concurrent use.
func (s *share) stuck(now time.Time) bool {
	since := s.slow.Load()
	return since != 0 && now.Sub(monotonic.Time(since)) >= contendedTimeout && s.Delays()
}

// await records that the session waits for its client to send or to read.
func (s *share) await() {
	if s.slow.Load() == 0 {
		s.moved = 0
		s.slow.Store(monotonic.Now())
	}
}

// progress records that the client has moved n bytes.
func (s *share) progress(n int) {
	if s.moved += int64(n); s.moved >= leastMove {
		s.moved = 0
		s.slow.Store(monotonic.Now())
	}
}

// rested records that the session no longer waits for its client.
func (s *share) rested() { s.slow.Store(0) }
