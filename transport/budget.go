package transport

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// A request above a mebibyte is in memory several times on its way through the log, and a reply until
// its client has read it. A limit for each client bounds neither for all of them, and a limit for all that closes
// whoever exceeds it hits ordinary clients. So large requests share a budget, and so do large replies: who needs more
// than is left waits for its turn, with the rest of its request in the socket, or with its reads not run yet.
// Small requests and replies never ask.
//
// Nobody waits for ever: the share that is oldest may always grow, so somebody always gets on, and clients that
// hold a share without moving their data are closed while others wait.

const (
	// largeData is from where on a request or reply needs a share.
	largeData = 1 << 20
	// crowdedPatience is how long a client that holds a share may move less than leastMove while others wait.
	crowdedPatience = 10 * time.Second
	leastMove       = 256 << 10
)

// budget bounds what large requests, or large replies, of all clients take together. The zero value has no
// limit. Safe for concurrent use.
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

// share is one client's part of a budget. Its session's goroutine owns it but for what the budget guards.
type share struct {
	b      *budget
	client budgetClient

	held int64 // guarded by b.mu
	want int64 // likewise: what it waits for
	turn chan struct{}

	slow  atomic.Int64 // since when the client has moved less than leastMove, Unix ns; 0: it isn't waited for
	moved int64        // since then
}

// take has the share grow by n, if need be after others. With patient false it doesn't wait; then, and when
// the session has to end, it may return false.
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
		<-s.turn // it came in this moment
		return true
	}
}

// force has the share grow by n whether there is room or not: what it stands for is there already.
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

// fitsLocked reports whether there is room for n more. One that is larger than the whole budget is alone in it.
func (b *budget) fitsLocked(s *share, n int64) bool {
	limit := int64(0)
	if b.limit != nil {
		limit = b.limit.Load()
	}
	return limit == 0 || b.used+n <= limit || b.used == s.held
}

func (b *budget) oldestLocked(s *share) bool { return len(b.holders) > 0 && b.holders[0] == s }

// serveLocked grants what those who wait can have now.
func (b *budget) serveLocked() {
	for i := 0; i < len(b.waiting); {
		s := b.waiting[i]
		if (i > 0 || !b.fitsLocked(s, s.want)) && !b.oldestLocked(s) {
			i++ // whoever came later must not overtake it, but for the oldest
			continue
		}
		b.waiting = slices.Delete(b.waiting, i, i+1)
		b.grantLocked(s, s.want)
		s.turn <- struct{}{}
		i = 0
	}
}

// crowded reports whether somebody waits.
func (b *budget) crowded() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.waiting) > 0
}

// stuck returns whose shares don't move although others wait.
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

// await notes that the session waits for its client to send or to read.
func (s *share) await() {
	if s.slow.Load() == 0 {
		s.moved = 0
		s.slow.Store(time.Now().UnixNano())
	}
}

// progress notes that the client has moved n bytes.
func (s *share) progress(n int) {
	if s.moved += int64(n); s.moved >= leastMove {
		s.moved = 0
		s.slow.Store(time.Now().UnixNano())
	}
}

// rested notes that the client isn't waited for any more.
func (s *share) rested() { s.slow.Store(0) }
