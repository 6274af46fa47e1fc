package budget

import (
	"context"
	"sync"
	"sync/atomic"
)

// The size of a reply is known only after its command has run. One design reserves an estimate
// before each command. But the worst case makes small commands wait, and anything less is no bound.
// A Meter instead charges each result as soon as it exists, and the caller drops a result that does
// not fit. Memory then exceeds the budget by at most one result for each running goroutine.

// Policy decides what a Meter refuses.
type Policy int32

// The policies.
const (
	// Final is for results that would be lost. They may exceed the limit; see ceiling.go.
	Final Policy = iota
	// Repeatable is for work that can wait and run again.
	Repeatable
	// Granted is for repeatable work that has waited for its turn. Nothing is refused.
	Granted
)

// granule is the step in which a Meter's share grows, so that most charges need no shared lock.
const granule = 32 << 10

// Meter charges one client's or request's results to a budget. Its share is at most half of the
// limit, so that others need not wait for one very large result. Take and Held are safe for
// concurrent use, and the other methods belong to the meter's owner.
type Meter struct {
	policy atomic.Int32
	held   atomic.Int64 // The size of the share. It changes under mu.
	active atomic.Bool  // Hold has something to reset.

	mu      sync.Mutex
	share   Share
	size    int64 // The bytes that are paid for, which the share may understate.
	taken   int64 // The bytes accepted since the last Hold.
	refused int64 // The bytes refused since the last Hold.
	closed  bool
}

// NewMeter returns a meter on the budget. The caller must close it.
func (b *Budget) NewMeter(p Policy) *Meter {
	m := &Meter{share: Share{Budget: b}}
	m.SetPolicy(p)
	return m
}

// SetPolicy sets the policy for further charges.
func (m *Meter) SetPolicy(p Policy) {
	if Policy(m.policy.Load()) != p {
		m.policy.Store(int32(p))
	}
}

// Held returns the bytes that count against the budget.
func (m *Meter) Held() int64 { return m.held.Load() }

// Take charges a result of n bytes. If it returns false, the caller must drop the result.
func (m *Meter) Take(n int) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.coverLocked(m.taken+int64(n), Policy(m.policy.Load())) {
		m.refused += int64(n)
		return false
	}
	m.taken += int64(n)
	return true
}

// Cover raises the share to n bytes if p allows that. Later charges use those bytes first.
func (m *Meter) Cover(n int, p Policy) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.coverLocked(int64(n), p)
}

func (m *Meter) coverLocked(total int64, p Policy) bool {
	m.active.Store(true)
	b, size := m.share.Budget, roundUp(total)
	if m.closed || size <= m.size {
		return !m.closed
	}
	more, share := size-m.size, m.counted(total)-m.held.Load()
	switch {
	case p != Granted && !b.affords(m.size, more):
		return false
	case share <= 0:
	case p != Repeatable:
		m.share.Force(share)
	case !m.share.Try(share):
		return false
	}
	m.held.Add(max(share, 0))
	m.size = size
	b.allocate(more)
	b.checkMemory(more)
	return true
}

func roundUp(n int64) int64 { return (n + granule - 1) / granule * granule }

// counted returns the share for n bytes.
func (m *Meter) counted(n int64) int64 { return min(roundUp(n), m.share.Budget.limit()/2) }

// Wanted returns the size of all results since the last Hold if any was refused, and otherwise 0.
func (m *Meter) Wanted() int {
	if !m.active.Load() {
		return 0
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.refused == 0 {
		return 0
	}
	return int(min(m.taken+m.refused, 1<<30))
}

// Hold replaces all charges with n bytes, regardless of the limit.
func (m *Meter) Hold(n int) {
	if n == 0 && !m.active.Load() {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.holdLocked(roundUp(int64(n)))
}

func (m *Meter) holdLocked(n int64) {
	m.share.Budget.allocate(n - m.size)
	share := m.counted(n)
	if more := share - m.held.Swap(share); more > 0 {
		m.share.Force(more)
	} else if more < 0 {
		m.share.Give(-more)
	}
	m.size, m.taken, m.refused = n, 0, 0
	m.active.Store(n > 0)
}

// Await releases all charges, so that waiting meters cannot deadlock, and then waits for n bytes.
// It returns false if stop has returned true.
func (m *Meter) Await(n int, stop func() bool) bool {
	m.Hold(0)
	want := m.counted(int64(n))
	if want == 0 {
		return true
	}
	// A separate share waits, so that a late Take is not blocked under a shard's lock.
	turn := Share{Budget: m.share.Budget}
	if !turn.Await(want, stop) {
		return false
	}
	m.Cover(n, Granted)
	turn.Give(want)
	return true
}

// Repeat calls run, which charges its results with Take. If any was refused, run must have dropped
// them all, and is called once more when there is room, unless stop returns true first.
func (m *Meter) Repeat(stop func() bool, run func()) {
	m.SetPolicy(Repeatable)
	run()
	if n := m.Wanted(); n > 0 && m.Await(n, stop) {
		m.SetPolicy(Granted)
		run()
	}
}

// Close releases all charges, and refuses further ones.
func (m *Meter) Close() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.closed = true
	m.holdLocked(0)
}

// CloseAfter closes the meter when ctx ends. Nothing may be charged after the call.
func (m *Meter) CloseAfter(ctx context.Context) {
	if m.active.Load() {
		context.AfterFunc(ctx, m.Close)
	}
}
