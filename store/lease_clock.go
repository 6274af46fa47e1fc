package store

import (
	"cmp"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/rules"
)

// A client's lease (LEASE ACQUIRE) is a lock that expires unless it is renewed, but an outage of
// the server must not use it up. Leases therefore expire by a replicated clock, which advances by
// the readings that the primary puts into log entries (fsm/lease_clock.go). This file drives that
// clock. It is unrelated to the primary's read lease in lease.go.
//
// The primary's reading follows its monotonic clock, but only while holders can renew. It stands
// still while no node admits renewals, or the shard refuses them.
//
// The primary may notice an outage late. The allowance is the time that an outage may still cost a
// lease: a fraction of the shortest TTL, up to maxAllowance. A reading exceeds the one that was
// committed when the previous entry was built by at most the allowance. A limit for each entry
// would be simpler, but many overlapping entries can be built during one outage.

const (
	maxAllowance = 20 * time.Second

	// An idle primary writes this many entries per allowance. Two intervals must fit into it, and the
	// rest is margin for delays.
	entriesPerAllowance = 4

	// expiryBatching is the shortest interval between entries that exist only to reach a deadline.
	expiryBatching = 10 * time.Millisecond
)

// leaseClock puts readings into a shard's entries, and writes entries while the shard is idle.
type leaseClock struct {
	state     *shardState
	primary   proposer
	origin    uint64 // A random number that tells this clock's readings from those of others.
	open      *openClock
	renewable func(maxAge time.Duration) bool

	wake    chan struct{}
	planned atomic.Int64 // The shortest TTL, in ms, for which run has set its timer, or zero.

	mu      sync.Mutex
	built   time.Time     // When the last reading was taken, or the clock was last found stopped.
	reading time.Duration // The last reading.
	base    time.Duration // The reading that was committed when it was taken.
}

// openClock is a clock that stands still while the shard's gate is closed, which holds back
// renewals and other commands (gate.go). Sampling the gate would not do, because frequent short
// closures would then stop leases from ever expiring.
type openClock struct {
	mu      sync.Mutex
	behind  time.Duration
	stopped time.Time // Zero while it runs.
}

func (c *openClock) now() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	return cmp.Or(c.stopped, time.Now()).Add(-c.behind)
}

func (c *openClock) stop() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.stopped = time.Now()
}

func (c *openClock) resume() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.behind, c.stopped = c.behind+time.Since(c.stopped), time.Time{}
}

// leaseView is what the clock needs to know of the applied state.
type leaseView struct {
	shortest, nextExpiry, committed time.Duration

	own     bool // The committed reading is from this clock.
	awaited bool // A client is waiting for a lease.
}

func (v leaseView) allowance() time.Duration { return min(v.shortest/fsm.OutageShare, maxAllowance) }

// view reads the state. The caller holds the shard's lock.
func (c *leaseClock) view(m *fsm.Machine) leaseView {
	ms := func(n int64) time.Duration { return time.Duration(n) * time.Millisecond }
	committed, own := m.Leases().Reading(c.origin)
	return leaseView{ms(m.Leases().ShortestTTL()), ms(m.Leases().NextExpiry()), ms(committed), own, m.Waiting.Waiters().AwaitDeletion()}
}

// runs reports whether holders can renew. The answer may be up to half an allowance old. The clock
// keeps running during that delay, which uses up a part of the allowance.
func (c *leaseClock) runs(v leaseView) bool {
	return c.primary.Serving() != 0 && c.renewable(v.allowance()/2)
}

// read returns the operations that start an entry of reqs. There are none without leases, unless
// the entry may grant one, to a request or to a waiting client. The reading advances only once one
// of this clock's readings is committed (own), and by no more than the allowance beyond c.base.
func (c *leaseClock) read(v leaseView, reqs []*request) []fsm.Op {
	if v.shortest == 0 && !v.awaited && !slices.ContainsFunc(reqs, (*request).endsWithAcquire) {
		return nil
	}
	runs := v.own && v.shortest > 0 && c.runs(v)
	c.mu.Lock()
	defer c.mu.Unlock()
	now := c.open.now()
	if runs {
		next := c.reading + now.Sub(c.built)
		c.reading = max(c.reading, min(next, c.base+v.allowance()))
	}
	if c.built, c.base = now, c.reading; v.own {
		c.base = v.committed
	}
	return []fsm.Op{fsm.LeaseClockReading(c.origin, c.reading.Milliseconds())}
}

// endsWithAcquire reports whether the last command is LEASE ACQUIRE. That lets the clock start with
// a shard's first lease. If that command is elsewhere in its batch, which is rare, the clock starts
// one entry later.
func (q *request) endsWithAcquire() bool {
	ops := q.unit.Ops
	return len(ops) > 0 && ops[len(ops)-1].AcquiresLease()
}

// note wakes run if its timer is too long for a new lease. The caller holds the shard's lock.
func (c *leaseClock) note(m *fsm.Machine) {
	shortest, planned := m.Leases().ShortestTTL(), c.planned.Load()
	if shortest > 0 && (planned == 0 || shortest < planned) {
		select {
		case c.wake <- struct{}{}:
		default:
		}
	}
}

// run writes entries for the clock until stopped is closed. Without leases, it sets no timer.
func (c *leaseClock) run(stopped <-chan struct{}) {
	for {
		var v leaseView
		c.state.View(func(m *fsm.Machine) {
			v = c.view(m)
			c.planned.Store(v.shortest.Milliseconds())
		})
		var timer <-chan time.Time
		if v.shortest > 0 {
			timer = time.After(c.advance(v))
		}
		select {
		case <-stopped:
			return
		case <-c.wake:
		case <-timer:
		}
	}
}

// advance writes an entry if one is due, and returns when to check again.
func (c *leaseClock) advance(v leaseView) time.Duration {
	interval := v.allowance() / entriesPerAllowance
	if !c.runs(v) {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.built = c.open.now() // The next reading must not include the time until now.
		return interval
	}
	c.mu.Lock()
	wait := c.built.Add(min(interval, max(v.nextExpiry, expiryBatching))).Sub(c.open.now())
	c.mu.Unlock()
	if wait > 0 && v.nextExpiry > 0 {
		return max(wait, time.Millisecond)
	}
	// The entry has no reading if a new primary does not know the feature level yet.
	if !c.state.level().Has(rules.Leases) || c.primary.propose(&fsm.Unit{}) != nil {
		return interval
	}
	return 0
}

// sampleRenewal stands for a client's renewal in the shard's admission checks.
var sampleRenewal = &fsm.Unit{Ops: []fsm.Op{{
	Cmd: fsm.CommandOf("LEASE RENEW"), Args: [][]byte{[]byte("LEASE"), []byte("RENEW"), nil, nil},
}}}

// acceptsRenewals reports whether a renewal would reach the shard and run now. A paused shard stops
// its clock even if another node forwards renewals, because it must not delete keys.
func (g *Group) acceptsRenewals(maxAge time.Duration) bool {
	if g.paused() || g.opt.Renewable != nil && !g.opt.Renewable(g, maxAge) {
		return false
	}
	_, err := g.mayQueue(sampleRenewal)
	locked := g.Participant.allKeys.Load() && g.gate.closed.Load() == nil // openClock covers a closed gate.
	return err == nil && !locked && g.WriteRefusal() == fsm.NoRefusal
}

// RunsOldestScript reports whether the node's longest-running script, which causes BUSY errors,
// runs on this replica. It does not take the shard's lock.
func (g *Group) RunsOldestScript() bool {
	s := g.opt.Machine.Running.Oldest()
	return s != nil && s.Shard == g.stats
}
