package store

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/headroom"
	"github.com/quorate/quorate/internal/ticks"
	"github.com/quorate/quorate/resp"
)

// Eviction keeps a shard below its memory limit, by evicting keys or refusing writes.
type Eviction struct {
	state    *shardState
	primary  proposer
	limits   *fsm.Memory
	used     *atomic.Int64 // bytes that the data takes; shared with the snapshot's size estimate
	reported atomic.Int64  // see report
	onGrowth func()        // see GroupOptions.OnGrowth
	latency  latencyMonitor

	evictor  *fsm.Evictor // owned by proposeLoop
	rounds   int          // consecutive entries that only evicted; owned by proposeLoop
	previous int64        // the usage before the last entry; owned by proposeLoop

	wake chan struct{}

	mu    sync.Mutex
	since time.Time     // when the limit was exceeded; zero while it is not
	total time.Duration // duration of earlier periods above the limit

	gradual atomic.Bool  // see fsm.Eviction
	rests   atomic.Bool  // evictLoop is checking only once a second
	evicted atomic.Int64 // keys that makeRoom has chosen for the shard's own limit

	// Whether allkeys and volatile policies have candidates. The policy may change at any time.
	anyKeys, anyVolatile atomic.Bool

	// See evict_shared.go.
	shared   SharedMemory
	orders   orders
	index    atomic.Uint64 // the entry that used refers to
	expected atomic.Pointer[MemoryUsage]
}

// The primary keeps the shard within its share of maxmemory (fsm.Machine.Limit). The proposer sees
// the state on which an entry will run, and puts the necessary evictions before the entry's
// commands. See fsm/evict.go.

// catchUpTenacity replaces a lower maxmemory-eviction-tenacity that cannot keep up with the writes.
const catchUpTenacity = 10

// makeRoom returns the operations that must come first in the next entry, and
// whether they must be alone in it. The caller holds the shard's lock for reading.
func (ev *Eviction) makeRoom(reqs []*request, now int64) (ops []fsm.Op, alone bool) {
	if !ev.Bounded() || ev.state.paused() {
		ev.rounds = 0
		ev.evictor.Reset()
		return nil, false
	}
	start, grows := time.Now(), growth(reqs)
	limit := ev.state.machine.Limit(grows)
	// A watched key may be among those evicted, so decide the transaction after the eviction.
	watched := false
	if len(reqs) > 0 && reqs[0].from == 0 {
		_, watched = reqs[0].unit.Watched()
	}
	if ops = ev.ordered(now); ops != nil {
		return ops, watched || !limit.Elsewhere
	}
	if ev.rounds > fsm.EvictRounds {
		limit.Tenacity = max(limit.Tenacity, catchUpTenacity)
	}
	e := ev.evictor.Evict(ev.state.machine, &limit, grows, now)
	ev.evicted.Add(int64(e.Keys))
	ev.gradual.Store(e.Gradual)
	if e.Keys == 0 {
		ev.rounds = 0
		return e.Ops, false
	}
	ev.latency.since(start, EvictionCycle)
	if ev.delays(&e, watched) {
		ev.rounds++
		return e.Ops, true
	}
	ev.rounds = 0
	if watched {
		return nil, false
	}
	return e.Ops, false
}

// delays reports whether commands must wait for an eviction.
func (ev *Eviction) delays(e *fsm.Eviction, watched bool) bool {
	used := ev.state.machine.Used()
	advances := used < ev.previous
	switch ev.previous = used; {
	case e.Gradual:
		return watched && ev.rounds == 0
	case !e.Short:
		return watched && (ev.rounds < fsm.EvictRounds || advances)
	}
	return (ev.rounds < fsm.EvictRounds || advances) && ev.evictor.Delays(ev.rounds)
}

// growth estimates how many bytes an entry's commands add, except for the last one. Redis checks
// the limit before each command, whereas Quorate checks it once per entry.
func growth(reqs []*request) (bytes int64) {
	last := int64(0)
	for _, q := range reqs {
		for i := range q.unit.Ops {
			if n := q.unit.Ops[i].Growth(); n > 0 {
				bytes += n
				last = n
			}
		}
	}
	return bytes - last
}

// evictEvery is the interval between checks while a limit is set and the data is changing.
const evictEvery = 100 * time.Millisecond

// evictLoop makes the primary evict when the limit is exceeded without any writes, as after CONFIG
// SET maxmemory or an election. While the data does not change, it checks once a second.
func (ev *Eviction) evictLoop(stopped <-chan struct{}) {
	for looked := int64(-1); ; {
		pause := ticks.Until(time.Second)
		ev.rests.Store(true) // first, or a change might be missed
		if now := ev.UsedMemory(); now != looked && ev.Bounded() {
			ev.rests.Store(false)
			pause, looked = evictEvery, now
		}
		select {
		case <-stopped:
			return
		case <-time.After(pause):
		case <-ev.wake:
		}
		ev.rests.Store(false)
		for p := newPacer(ev.state.clients, awaitedWork); ev.overLimit() && ev.primary.Serving() != 0 && !ev.state.paused(); {
			// After an error (lost leadership or overload), the next tick retries.
			before := ev.evicted.Load()
			if ev.primary.propose(&fsm.Unit{}) != nil || ev.evicted.Load() == before {
				break
			}
			if ev.gradual.Load() { // Otherwise, writes may be waiting for the memory.
				p.rest()
			}
		}
	}
}

// EvictSoon triggers an immediate check of the memory limit.
func (ev *Eviction) EvictSoon() {
	select {
	case ev.wake <- struct{}{}:
	default:
	}
}

// overLimit reports whether something must and can be evicted. It also keeps
// the times that INFO shows.
func (ev *Eviction) overLimit() bool {
	over, can := false, false
	if ev.Bounded() {
		can = ev.state.usable(func(m *fsm.Machine) bool {
			limit := m.Limit(0)
			over = m.Used() > limit.Max
			return over && m.CanEvict(&limit)
		})
	}
	ev.mu.Lock()
	defer ev.mu.Unlock()
	switch {
	case over && ev.since.IsZero():
		ev.since = time.Now()
	case !over && !ev.since.IsZero():
		ev.total += time.Since(ev.since)
		ev.since = time.Time{}
	}
	return can
}

// Typical returns the typical score of this replica's keys under maxmemory-policy, as fsm.Evictor
// defines it.
func (ev *Eviction) Typical() (score uint64) {
	ev.state.usable(func(m *fsm.Machine) bool {
		score = fsm.NewEvictor(m.Index()).Typical(m, ev.limits.Load(), ev.state.now())
		return true
	})
	return score
}

// Exceeded returns how long the memory limit has been exceeded, in total and in the current period.
// It is sampled ten times a second while the data changes.
func (ev *Eviction) Exceeded() (total, current time.Duration) {
	ev.mu.Lock()
	defer ev.mu.Unlock()
	if !ev.since.IsZero() {
		current = time.Since(ev.since)
	}
	return ev.total + current, current
}

func (ev *Eviction) resetStats() {
	ev.mu.Lock()
	defer ev.mu.Unlock()
	ev.total = 0
	if !ev.since.IsZero() {
		ev.since = time.Now()
	}
}

// Short reports whether more memory is used than allowed and something can be
// evicted, unless that happens gradually.
func (ev *Eviction) Short() bool {
	if ev.isShared() {
		return ev.shared.Short()
	}
	return ev.Bounded() && !ev.gradual.Load() && ev.state.usable(func(m *fsm.Machine) bool {
		limit := m.Limit(0)
		return m.Used() > limit.Max && m.CanEvict(&limit)
	})
}

// Bounded reports whether a memory limit is set.
func (ev *Eviction) Bounded() bool { return ev.MaxMemory() > 0 }

// UsesAccesses reports whether eviction depends on which keys the primary has read.
func (ev *Eviction) UsesAccesses() bool {
	return ev.Bounded() && ev.limits.Load().Policy.UsesAccesses()
}

// MaxMemory returns this node's maxmemory, or 0 if there is no limit.
func (ev *Eviction) MaxMemory() int64 { return ev.limits.Load().Max }

// report tells package headroom the nominal size of the shard.
func (ev *Eviction) report(bytes int64) { headroom.Account(bytes - ev.reported.Swap(bytes)) }

// account updates the results of UsedMemory and CanEvict. The caller holds the shard's lock.
func (ev *Eviction) account(m *fsm.Machine) {
	used := m.Used()
	ev.anyKeys.Store(m.Candidates(fsm.AllKeysLRU) > 0)
	ev.anyVolatile.Store(m.Candidates(fsm.VolatileLRU) > 0)
	before := ev.used.Swap(used)
	ev.index.Store(m.Index())
	ev.state.sizes.note(used)
	ev.report(used + m.Scripting.Footprint())
	if used > before && ev.Bounded() {
		if ev.rests.Swap(false) {
			ev.EvictSoon()
		}
		if ev.onGrowth != nil {
			ev.onGrowth()
		}
	}
}

// UsedMemory returns the estimated size of this replica's data in bytes. It never blocks.
func (ev *Eviction) UsedMemory() int64 { return ev.used.Load() }

// CanEvict reports whether this replica has keys that maxmemory-policy may evict. It never blocks.
func (ev *Eviction) CanEvict() bool {
	switch ev.limits.Load().Policy {
	case fsm.NoEviction:
		return false
	case fsm.AllKeysLRU, fsm.AllKeysLFU, fsm.AllKeysRandom:
		return ev.anyKeys.Load()
	}
	return ev.anyVolatile.Load()
}

// MakeRoom evicts once, as before a write, if this replica leads. Redis does it
// before reads, too.
func (ev *Eviction) MakeRoom() {
	if ev.isShared() {
		ev.shared.MakeRoom()
	} else if ev.primary.Serving() != 0 && !ev.state.paused() {
		// After an error, evictLoop retries at its next tick.
		_ = ev.primary.propose(&fsm.Unit{})
	}
}

// OutOfMemory reports whether commands that may need memory are refused: more
// is used than maxmemory allows and nothing can be evicted.
func (ev *Eviction) OutOfMemory() bool {
	return ev.Bounded() && ev.state.usable((*fsm.Machine).OutOfMemory)
}

// refused answers a batch that is certain to be refused for lack of memory, which keeps it out of
// the log. It reports whether it did.
func (ev *Eviction) refused(u *fsm.Unit) bool {
	if !ev.Bounded() || len(u.Ops) == 0 || ev.state.following.Load() != nil || ev.state.region.Now().IsCopy() {
		return false
	}
	return ev.state.usable(func(m *fsm.Machine) bool { return m.OutOfMemory() && m.Refused(u) })
}

// ownUnit returns the batch of operations that the group itself puts into an entry.
func ownUnit(ops []fsm.Op) *fsm.Unit {
	return &fsm.Unit{Ops: ops, Reply: &resp.Writer{Discard: true}}
}

// These methods implement transport.Group.

// MakeRoom evicts once, as before a write: see Eviction.MakeRoom.
func (g *Group) MakeRoom() { g.Eviction.MakeRoom() }

// Short reports whether more memory is used than allowed and something can be evicted.
func (g *Group) Short() bool { return g.Eviction.Short() }

// OutOfMemory reports whether commands that may need memory are refused.
func (g *Group) OutOfMemory() bool { return g.Eviction.OutOfMemory() }
