package eviction

import (
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/node/internal/core"
)

// This file measures a node's memory against the maxmemory that its shards share, and computes how
// much to evict. Eviction runs in rounds (coordinator.go): the node asks the primaries of its
// shards for samples of their keys (a survey), and then orders some of them to evict. It starts
// slightly below the limit, so that writes rarely have to wait.
//
// Commands wait while the node is over its limit (admission.go), and use exceeds and await for
// that. During a long eviction, as after maxmemory was lowered, writes may exceed the limit by an
// "allowance", so that clients are not blocked until it ends (allowance.go).

// These constants are divisors of the memory limit.
const (
	// The node keeps limit/marginShare bytes free, called the margin.
	marginShare = 128
	// It also frees memory for the writes in progress, but at most limit/demandShare bytes. Their
	// growth is an estimate, which is too high if they replace values.
	demandShare = 32
	// If more than limit/roundShare bytes must be evicted, a round evicts half of them, but at
	// least that amount. Other nodes may be evicting for the same excess, and may choose other
	// shards.
	roundShare = 32
)

// aheadShare limits what is freed below the limit to 1/aheadShare of the evictable bytes in the
// last survey. If only a few keys are evictable, as under a volatile-* policy, all of them would
// otherwise be evicted just to keep the margin.
const aheadShare = 4

const (
	// retryEvery is the longest pause after a round that has freed nothing.
	retryEvery = 100 * time.Millisecond
	// stuckAfter is how long writes wait while nothing is freed. It covers an election.
	stuckAfter = 2 * time.Second
)

// A Gauge tells how full a node is, and whether eviction is making progress. It is safe for
// concurrent use.
type Gauge struct {
	// Shared is whether maxmemory limits the node instead of each shard.
	Shared atomic.Bool
	// Settings is the revision of the cluster-wide settings, which include maxmemory, that the node
	// has applied. It is sent along with the limit, so that other nodes can tell if that is
	// outdated.
	Settings atomic.Uint64

	n         *core.Core
	wake      chan struct{} // For Coordinator.Run.
	allowance allowance
	demand    atomic.Int64              // The estimated growth of writes that wait or are in progress.
	mostAhead atomic.Int64              // See aheadShare.
	progress  atomic.Pointer[time.Time] // When eviction began or last freed memory; nil if idle.
	exhausted atomic.Pointer[uint64]    // See Exhausted.

	mu      sync.Mutex
	changed chan struct{} // Closed when waiting commands should check again; nil if there are none.
}

// MaxMemory returns the applied maxmemory, or 0 if there is no limit or no replica.
func (g *Gauge) MaxMemory() int64 {
	for _, r := range g.n.Groups() {
		return r.Eviction.MaxMemory()
	}
	return 0
}

// Uncounted returns the memory that is exempt from the limit. In plain mode, the fixed overhead of
// a shard counts only once, so that the number of shards does not affect capacity.
func (g *Gauge) Uncounted() int64 {
	if g.n.ClusterMode() {
		return 0
	}
	return int64(max(0, len(g.n.Groups())-1)) * fsm.StartupMemory
}

// Limit returns the limit for the usage of all shards, or zero if they share none. It is at least as
// recent as the returned value of Settings.
func (g *Gauge) Limit() (bytes int64, settings uint64) {
	if settings = g.Settings.Load(); g.Shared.Load() {
		if bytes = g.MaxMemory(); bytes > 0 {
			bytes += min(g.Uncounted(), math.MaxInt64-bytes)
		}
	}
	return bytes, settings
}

// Usage returns the memory usage of all local replicas except one, and whether any of those has
// evictable keys. A shard omits itself to find out how much of the limit the others leave to it.
func (g *Gauge) Usage(without uint32) (bytes int64, evictable bool) {
	for id, r := range g.n.Groups() {
		if id != without {
			used, can := r.Eviction.Expected()
			bytes, evictable = bytes+used, evictable || can
		}
	}
	return bytes, evictable
}

// A state describes the node's memory at one time.
type state struct {
	limit     int64
	settings  uint64
	excess    int64 // Negative if there is free memory.
	evictable bool  // False without a limit.
}

func (g *Gauge) state() (s state) {
	if s.limit, s.settings = g.Limit(); s.limit > 0 {
		s.excess, s.evictable = g.Usage(core.ControlGroup) // That is no shard, so all count.
		s.excess -= s.limit
	}
	return s
}

func (s state) margin() int64 { return s.limit / marginShare }

// deficit returns how many bytes should be evicted: the excess, plus what is freed ahead of need
// for the margin and the writes in progress. It is zero until half the margin is used, so that each
// round is worthwhile.
func (g *Gauge) deficit(s state) int64 {
	ahead := min(s.margin()+min(g.demand.Load(), s.limit/demandShare), g.mostAhead.Load())
	bytes := s.excess + ahead
	if !s.evictable || bytes <= min(s.margin(), ahead)/2 {
		return 0
	}
	return bytes
}

// Check starts evicting if that is necessary. It must follow growth and changes of the settings, and
// never blocks.
func (g *Gauge) Check() { g.check(g.state()) }

func (g *Gauge) check(s state) {
	if g.deficit(s) > 0 || s.excess > 0 || g.exhausted.Load() != nil {
		select {
		case g.wake <- struct{}{}:
		default:
		}
	}
}

// stalled returns for how long rounds have freed nothing.
func (g *Gauge) stalled() time.Duration {
	if at := g.progress.Load(); at != nil {
		return time.Since(*at)
	}
	return 0
}

// Stuck reports whether the shards with evictable keys have not freed any memory for some time. A
// shard without evictable keys then no longer counts on them, and refuses writes beyond the limit.
func (g *Gauge) Stuck() bool { return g.stalled() >= stuckAfter }

// Exhausted reports whether the node has run out of evictable keys since it was last within its
// limit, and under which revision of the shared settings. The node must then ask the primaries on
// other nodes to refuse writes to its shards (placement/memory_shares.go).
func (g *Gauge) Exhausted() (settings uint64, ok bool) {
	if at := g.exhausted.Load(); at != nil {
		return *at, true
	}
	return 0, false
}

// record updates the allowance, Exhausted and the time of the last progress after a round that has
// freed the given bytes. It reports whether another round is needed.
func (g *Gauge) record(s state, freed int64) (needed bool) {
	g.allowance.update(s.excess, freed, s.margin())
	if s.excess <= 0 {
		g.exhausted.Store(nil)
	} else if !s.evictable {
		g.exhausted.Store(&s.settings)
	}
	if needed = g.deficit(s) > 0 && !g.isPaused(); !needed {
		g.progress.Store(nil)
	} else if freed > 0 || g.progress.Load() == nil {
		g.progress.Store(new(time.Now()))
	}
	return needed
}

// exceeds reports whether a command should wait for eviction, and starts the eviction if necessary.
// A command waits if the node is more than the allowed bytes over its limit, and waiting can help:
// there are evictable keys, eviction is not paused, and it has not been stalled for the timeout.
func (g *Gauge) exceeds(allowed int64, timeout time.Duration) bool {
	s := g.state()
	if !s.evictable {
		return false
	}
	g.check(s)
	return s.excess > allowed && g.stalled() < timeout && !g.isPaused()
}

// isPaused reports whether no local shard may delete keys, as in a secondary region.
func (g *Gauge) isPaused() bool {
	for _, r := range g.n.Groups() {
		if !r.Eviction.Paused() {
			return false
		}
	}
	return true
}

// await waits until blocked returns false, or the node stops.
func (g *Gauge) await(blocked func() bool) {
	for {
		g.mu.Lock()
		if g.changed == nil {
			g.changed = make(chan struct{})
		}
		changed := g.changed
		g.mu.Unlock()
		if !blocked() {
			return
		}
		select {
		case <-changed:
		case <-time.After(retryEvery): // The conditions also depend on the time.
		case <-g.n.Stop:
			return
		}
	}
}

// notify makes await check again.
func (g *Gauge) notify() {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.changed != nil {
		close(g.changed)
		g.changed = nil
	}
}
