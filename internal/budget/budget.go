// Package budget limits the memory that concurrent requests use together.
//
// A [Share] is for memory whose size is known in advance, and waits for its turn. A [Meter] is for
// memory that is allocated under a shard's lock, where nothing can wait.
package budget

import (
	"slices"
	"sync"
	"sync/atomic"
)

// scarceDivisor divides a budget's limit while the process is nearly out of memory.
const scarceDivisor = 16

// Budget limits the sum of its shares. The oldest share may always grow, which guarantees progress.
// The zero value has no limit. It is safe for concurrent use.
type Budget struct {
	Limit *atomic.Int64 // In bytes. Nil or 0 means no limit.

	// Overtaking lets a request that fits pass waiting ones; see mayOvertakeLocked.
	Overtaking bool

	follow    func() int64 // See Following.
	allocated atomic.Int64 // The full size of its meters' results, which may exceed their shares.
	scarce    atomic.Bool  // The process is nearly out of memory.
	checked   atomic.Int64 // When a refusal last updated scarce, in monotonic ns.

	mu      sync.Mutex
	used    int64
	holders []*claim // The oldest is first.
	waiting []*claim // In the order in which they are served.
	ahead   int64    // The sum of claim.ahead.
}

// New returns a budget with a limit in bytes.
func New(limit int64) *Budget {
	b := &Budget{Limit: new(atomic.Int64)}
	b.Limit.Store(limit)
	return b
}

// Following returns a budget whose limit is the current result of a cheap function.
func Following(limit func() int64) *Budget { return &Budget{follow: limit} }

// Used returns the sum of all shares.
func (b *Budget) Used() int64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.used
}

// Waiting returns the number of shares that are waiting to grow.
func (b *Budget) Waiting() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.waiting)
}

// Effective returns the limit that applies now.
func (b *Budget) Effective() int64 {
	if b.scarce.Load() {
		return b.limit() / scarceDivisor
	}
	return b.limit()
}

func (b *Budget) limit() int64 {
	switch {
	case b.Limit != nil:
		return b.Limit.Load()
	case b.follow != nil:
		return b.follow()
	}
	return 0
}

// claim is the state of a share, which its budget's mutex guards.
type claim struct {
	held int64
	want int64 // The bytes that it waits for.
	turn chan struct{}

	ahead int64 // The part of held that was granted since the first waiting share became the first.
}

func (b *Budget) try(s *claim, n int64) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.tryLocked(s, n)
}

// enqueue grows the share at once if it can, and otherwise queues it and returns true.
func (b *Budget) enqueue(s *claim, n int64) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.tryLocked(s, n) {
		return false
	}
	if s.turn == nil {
		s.turn = make(chan struct{}, 1)
	}
	s.want, b.waiting = n, append(b.waiting, s)
	return true
}

// withdraw removes the share from the queue. It returns false if it has already had its turn.
func (b *Budget) withdraw(s *claim) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	i := slices.Index(b.waiting, s)
	if i >= 0 {
		b.dequeueLocked(i)
		b.serveLocked()
	}
	return i >= 0
}

func (b *Budget) delays(s *claim) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return s.held > 0 && len(b.waiting) > 0
}

func (b *Budget) force(s *claim, n int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.grantLocked(s, n)
}

func (b *Budget) give(s *claim, n int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	s.held -= n
	b.used -= n
	returned := min(n, s.ahead)
	s.ahead, b.ahead = s.ahead-returned, b.ahead-returned
	if s.held == 0 {
		if i := slices.Index(b.holders, s); i >= 0 {
			b.holders = slices.Delete(b.holders, i, i+1)
		}
	}
	b.serveLocked()
}

func (b *Budget) tryLocked(s *claim, n int64) bool {
	ok := (len(b.waiting) == 0 || b.mayOvertakeLocked(n)) && b.fitsLocked(s, n) || b.oldestLocked(s)
	if ok {
		b.grantLocked(s, n)
	}
	return ok
}

func (b *Budget) grantLocked(s *claim, n int64) {
	if s.held == 0 {
		b.holders = append(b.holders, s)
	}
	s.held += n
	b.used += n
	if b.Overtaking && len(b.waiting) > 0 {
		s.ahead, b.ahead = s.ahead+n, b.ahead+n
	}
}

// mayOvertakeLocked reports whether n bytes may be granted before the first waiting share. Together,
// such grants leave enough for that share, so it is served once the earlier holders are done.
func (b *Budget) mayOvertakeLocked(n int64) bool {
	limit := b.Effective()
	return b.Overtaking && b.ahead+n <= min(limit/4, limit-b.waiting[0].want)
}

func (b *Budget) dequeueLocked(i int) {
	if b.waiting = slices.Delete(b.waiting, i, i+1); i == 0 && b.ahead > 0 {
		for _, s := range b.holders {
			s.ahead = 0
		}
		b.ahead = 0
	}
}

// fitsLocked reports whether n more bytes fit. A share may exceed the limit if it is the only one.
func (b *Budget) fitsLocked(s *claim, n int64) bool {
	if b.scarce.Load() {
		n = 0 // The request may be larger than the whole reduced limit.
	}
	return b.limit() == 0 || b.used+n <= b.Effective() || b.used == s.held
}

func (b *Budget) oldestLocked(s *claim) bool { return len(b.holders) > 0 && b.holders[0] == s }

// serveLocked grants the waiting requests that fit now.
func (b *Budget) serveLocked() {
	for i := 0; i < len(b.waiting); {
		s := b.waiting[i]
		if (i > 0 && !b.mayOvertakeLocked(s.want) || !b.fitsLocked(s, s.want)) && !b.oldestLocked(s) {
			i++
			continue
		}
		b.grantLocked(s, s.want)
		b.dequeueLocked(i)
		s.turn <- struct{}{}
		i = 0
	}
}
