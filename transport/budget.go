package transport

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// A request above 1 MiB is copied several times on its way through the log, and a reply stays in
// memory until the client reads it. A per-client limit does not bound the total, and a global limit
// that closes the client that exceeds it would hit ordinary clients. Large requests therefore share
// one budget, and large replies another. A session that needs more than is left waits, with the
// rest of its request in the socket or its reads not yet run. Small requests and replies bypass the
// budgets.
//
// No session waits forever. The oldest share may always grow, which guarantees progress, and
// clients that hold a share without transferring data are closed while others wait.

const (
	// largeData is the size above which a request or reply needs a share.
	largeData = 1 << 20
	// crowdedPatience is how long a client that holds a share may move less than leastMove while
	// others wait.
	crowdedPatience = 10 * time.Second
	leastMove       = 256 << 10
)

// budget limits the total memory of all clients' large requests or large replies. The zero value
// has no limit. It is safe for concurrent use.
type budget struct {
	limit *atomic.Int64 // bytes; nil or 0: none

	mu      sync.Mutex
	used    int64
	holders []*share // the oldest first
	waiting []*share // in the order in which they are served
}

// budgetClient is what a budget needs from the session that holds a share. Any goroutine may call
// its methods.
type budgetClient interface {
	stopping() bool
	evict(of limit, reason string)
}

// share is one client's part of a budget. The session's goroutine owns the fields that the budget
// does not guard.
type share struct {
	b      *budget
	client budgetClient

	held int64 // guarded by b.mu
	want int64 // bytes that it waits for; guarded by b.mu
	turn chan struct{}

	// slow is the time, in Unix ns, since which the client has transferred less than leastMove. It
	// is 0 while the session is not waiting for the client.
	slow  atomic.Int64
	moved int64 // bytes transferred since slow
}

// take grows the share by n bytes, waiting for its turn if necessary. It returns false if it would
// have to wait and patient is false, or if the session is stopping.
func (s *share) take(n int64, patient bool) bool {
	b := s.b
	b.mu.Lock()
	if len(b.waiting) == 0 && b.fitsLocked(s, n) || b.oldestLocked(s) {
		b.grantLocked(s, n)
		b.mu.Unlock()
		return true
	}
	if !patient {
		b.mu.Unlock()
		return false
	}
	if s.turn == nil {
		s.turn = make(chan struct{}, 1)
	}
	s.want = n
	b.waiting = append(b.waiting, s)
	b.mu.Unlock()
	look := time.NewTicker(100 * time.Millisecond)
	defer look.Stop()
	for {
		select {
		case <-s.turn:
			return true
		case <-look.C:
			if !s.client.stopping() {
				continue
			}
		}
		b.mu.Lock()
		defer b.mu.Unlock()
		if i := slices.Index(b.waiting, s); i >= 0 {
			b.waiting = slices.Delete(b.waiting, i, i+1)
			b.serveLocked()
			return false
		}
		<-s.turn // it was granted concurrently
		return true
	}
}

// force grows the share by n bytes regardless of the limit, for memory that is already allocated.
func (s *share) force(n int64) {
	s.b.mu.Lock()
	defer s.b.mu.Unlock()
	s.b.grantLocked(s, n)
}

// give returns n bytes of the share.
func (s *share) give(n int64) {
	b := s.b
	b.mu.Lock()
	defer b.mu.Unlock()
	s.held -= n
	b.used -= n
	if s.held == 0 {
		if i := slices.Index(b.holders, s); i >= 0 {
			b.holders = slices.Delete(b.holders, i, i+1)
		}
	}
	b.serveLocked()
}

func (b *budget) grantLocked(s *share, n int64) {
	if s.held == 0 {
		b.holders = append(b.holders, s)
	}
	s.held += n
	b.used += n
}

// fitsLocked reports whether n more bytes fit. A share may exceed the budget if it is the only one.
func (b *budget) fitsLocked(s *share, n int64) bool {
	limit := int64(0)
	if b.limit != nil {
		limit = b.limit.Load()
	}
	return limit == 0 || b.used+n <= limit || b.used == s.held
}

func (b *budget) oldestLocked(s *share) bool { return len(b.holders) > 0 && b.holders[0] == s }

// serveLocked grants the waiting requests that fit now.
func (b *budget) serveLocked() {
	for i := 0; i < len(b.waiting); {
		s := b.waiting[i]
		if (i > 0 || !b.fitsLocked(s, s.want)) && !b.oldestLocked(s) {
			i++ // only the oldest share may overtake it
			continue
		}
		b.waiting = slices.Delete(b.waiting, i, i+1)
		b.grantLocked(s, s.want)
		s.turn <- struct{}{}
		i = 0
	}
}

// crowded reports whether any share is waiting.
func (b *budget) crowded() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.waiting) > 0
}

// stuck returns the clients that hold a share without making progress while others wait.
func (b *budget) stuck(now time.Time) (out []budgetClient) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.waiting) == 0 {
		return nil
	}
	for _, s := range b.holders {
		if since := s.slow.Load(); since != 0 && now.Sub(time.Unix(0, since)) >= crowdedPatience {
			out = append(out, s.client)
		}
	}
	return out
}

// await records that the session waits for its client to send or to read.
func (s *share) await() {
	if s.slow.Load() == 0 {
		s.moved = 0
		s.slow.Store(time.Now().UnixNano())
	}
}

// progress records that the client has moved n bytes.
func (s *share) progress(n int) {
	if s.moved += int64(n); s.moved >= leastMove {
		s.moved = 0
		s.slow.Store(time.Now().UnixNano())
	}
}

// rested records that the session no longer waits for its client.
func (s *share) rested() { s.slow.Store(0) }
