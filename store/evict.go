package store

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/ticks"
	"github.com/quorate/quorate/resp"
)

// Eviction keeps the group's data below its limit of memory: it deletes keys, or refuses writes.
type Eviction struct {
	g     *Group
	evict evictions
}

// The leader keeps the group's data below what they may take of maxmemory (fsm.Machine.Limit): whoever builds an entry
// sees the state it will run on, and puts in front of the commands what has to
// be evicted for them. See fsm/evict.go.

// evictRounds is how many entries in a row that do nothing but evict may go
// before the commands that wait. Redis lets commands pass after a while, too.
const evictRounds = 8

// unhelpedFor is how long a group makes room alone after the others have made none.
const unhelpedFor = time.Second

// evictions is the state of a group's eviction.
type evictions struct {
	evictor *fsm.Evictor // of the proposer goroutine
	rounds  int          // entries in a row that only evicted; of the proposer goroutine
	wake    chan struct{}

	mu    sync.Mutex
	since time.Time     // when more memory than allowed began to be used; zero: it isn't
	total time.Duration // for which that was so before

	can   atomic.Bool // there are keys that the policy may evict
	rests atomic.Bool // evictLoop looks once a second

	// Where others share the limit: see node/internal/placement/maxmemory.go.
	scout    *fsm.Evictor            // of evictLoop
	typical  atomic.Pointer[typical] // nil: nobody has looked yet
	unhelped time.Time               // when they have made no room for long; of the proposer goroutine
	evicted  atomic.Int64            // keys, since the start
}

// typical is how well a key of the group usually suited the policy when somebody looked.
type typical struct {
	score uint64
	at    time.Time
	ages  bool
}

func (e *evictions) init(seed uint64) {
	e.evictor, e.scout = fsm.NewEvictor(seed), fsm.NewEvictor(seed+1)
	e.wake = make(chan struct{}, 1)
}

// makeRoom returns the steps that must come first in the next entry, and
// whether they must be alone in it. The caller holds g.mu for reading.
func (ev *Eviction) makeRoom(reqs []*request, now int64) (ops []fsm.Op, alone bool) {
	if !ev.Bounded() || ev.g.paused() {
		ev.evict.rounds = 0
		return nil, false
	}
	start := time.Now()
	grows, waited := growth(reqs), true
	if len(reqs) == 1 && len(reqs[0].unit.Ops) == 0 {
		grows, waited = ev.g.machine.Limit(0).Ahead, false
	}
	limit := ev.g.machine.Limit(grows)
	if ev.evict.rounds >= evictRounds && (limit.Others > 0 || limit.Least > 0) {
		ev.evict.unhelped = start
	}
	if start.Sub(ev.evict.unhelped) < unhelpedFor {
		limit.Alone()
	}
	e := ev.evict.evictor.Evict(ev.g.machine, &limit, grows, now)
	ev.evict.evicted.Add(int64(e.Keys))
	if e.Left && waited && ev.evict.rounds < evictRounds {
		ev.evict.rounds++
		return e.Ops, true
	}
	if e.Keys == 0 {
		ev.evict.rounds = 0
		return e.Ops, false
	}
	ev.g.since(start, EvictionCycle)
	// What a transaction watches may be among the keys: it is decided when they are gone.
	var w *fsm.Watch
	watched := false
	if len(reqs) > 0 && reqs[0].from == 0 {
		w, watched = reqs[0].unit.Watched()
	}
	switch {
	case !watched && !e.Short:
		ev.evict.rounds = 0
		return e.Ops, false
	case ev.evict.rounds < evictRounds:
		ev.evict.rounds++
		return e.Ops, true
	}
	ev.evict.rounds = 0
	if watched {
		w.Break()
		return nil, false
	}
	return e.Ops, false
}

// growth estimates by how much the commands of an entry, but for the last one,
// let the data grow. Redis looks before each command whether there is room; here
// that happens once an entry.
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

// evictEvery is the pause between two looks whether something must be evicted, while there is a limit and the data change.
const evictEvery = 100 * time.Millisecond

// evictLoop lets the leader evict when more is used than allowed and nobody
// writes: after CONFIG SET maxmemory, and after an election. While the data don't change it looks once a second.
func (ev *Eviction) evictLoop() {
	defer ev.g.wg.Done()
	for looked := int64(-1); ; {
		pause := ticks.Until(time.Second)
		ev.evict.rests.Store(true) // first, or a change might be missed
		if now := ev.UsedMemory(); now != looked && ev.Bounded() {
			ev.evict.rests.Store(false)
			pause, looked = evictEvery, now
		}
		select {
		case <-ev.g.stopped:
			return
		case <-time.After(pause):
		case <-ev.evict.wake:
		}
		ev.evict.rests.Store(false)
		for ev.overLimit() && ev.g.Serving() != 0 && !ev.g.paused() {
			// An error is leadership lost or an overload: the next tick tries again. If no key went, those of others are better.
			before := ev.evict.evicted.Load()
			if ev.g.propose(&fsm.Unit{}) != nil || ev.evict.evicted.Load() == before {
				break
			}
		}
	}
}

// EvictSoon has the group look at once whether memory is short.
func (ev *Eviction) EvictSoon() {
	select {
	case ev.evict.wake <- struct{}{}:
	default:
	}
}

// overLimit reports whether something must and can be evicted. It also keeps
// the times that INFO shows.
func (ev *Eviction) overLimit() bool {
	over, can := false, false
	if ev.Bounded() {
		can = ev.g.usable(func(m *fsm.Machine) bool {
			ev.account(m) // the policy may be another one
			ev.look(m)
			limit, used := m.Limit(0), m.Used()
			over = used > limit.Max
			if least := limit.Ahead / 2; least > 0 { // half of it, so that an entry is worth its while
				limit = m.Limit(least)
				used += least
			}
			return used > limit.Max && m.CanEvict(&limit)
		})
	}
	ev.evict.mu.Lock()
	defer ev.evict.mu.Unlock()
	switch e := &ev.evict; {
	case over && e.since.IsZero():
		e.since = time.Now()
	case !over && !e.since.IsZero():
		e.total += time.Since(e.since)
		e.since = time.Time{}
	}
	return can
}

// lookEvery is the pause between two looks at what keys the group has to evict.
const lookEvery = 10 * time.Millisecond

// look notes what Typical says. The caller holds g.mu.
func (ev *Eviction) look(m *fsm.Machine) {
	if t := ev.evict.typical.Load(); t != nil && time.Since(t.at) < lookEvery {
		return
	}
	l := ev.g.opt.Machine.Memory.Load()
	ev.evict.typical.Store(&typical{ev.evict.scout.Typical(m, l, ev.g.now()), time.Now(), l.Policy.Ages()})
}

// Typical returns how well a key of this replica usually suits maxmemory-policy, as fsm.Evictor has it. It waits for nobody.
func (ev *Eviction) Typical() uint64 {
	t := ev.evict.typical.Load()
	switch {
	case t == nil:
		return 0
	case t.ages:
		return t.score + uint64(time.Since(t.at)/time.Second)
	}
	return t.score
}

// Exceeded returns for how long more memory has been used than allowed: in all,
// and since it last began. It is sampled ten times a second while the data change.
func (ev *Eviction) Exceeded() (total, current time.Duration) {
	ev.evict.mu.Lock()
	defer ev.evict.mu.Unlock()
	if !ev.evict.since.IsZero() {
		current = time.Since(ev.evict.since)
	}
	return ev.evict.total + current, current
}

func (e *evictions) reset() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.total = 0
	if !e.since.IsZero() {
		e.since = time.Now()
	}
}

// Short reports whether more memory is used than allowed and something can be
// evicted.
func (ev *Eviction) Short() bool {
	return ev.Bounded() && ev.g.usable(func(m *fsm.Machine) bool {
		limit := m.Limit(0)
		return m.Used() > limit.Max && m.CanEvict(&limit)
	})
}

// Bounded reports whether the memory that may be used is limited.
func (ev *Eviction) Bounded() bool { return ev.MaxMemory() > 0 }

// MaxMemory returns maxmemory as this node has it in force, 0 without a limit.
func (ev *Eviction) MaxMemory() int64 { return ev.g.opt.Machine.Memory.Load().Max }

// account notes what others may ask without the lock: how much memory the data take, and whether there are keys to evict.
// The caller holds g.mu.
func (ev *Eviction) account(m *fsm.Machine) {
	used := m.Used()
	if before := ev.g.sizeEstimate.used.Swap(used); used > before && ev.Bounded() {
		if ev.evict.rests.Swap(false) {
			ev.EvictSoon()
		}
		if ev.g.opt.OnGrowth != nil {
			ev.g.opt.OnGrowth()
		}
	}
	ev.evict.can.Store(m.CanEvict(ev.g.opt.Machine.Memory.Load()))
}

// UsedMemory returns how much memory the data of this replica take, as the machine estimates it. It waits for nobody.
func (ev *Eviction) UsedMemory() int64 { return ev.g.sizeEstimate.used.Load() }

// CanEvict reports whether this replica has keys that maxmemory-policy may evict. It waits for nobody.
func (ev *Eviction) CanEvict() bool { return ev.evict.can.Load() }

// MakeRoom evicts once, as before a write, if this replica leads. Redis does it
// before reads, too.
func (ev *Eviction) MakeRoom() {
	if ev.g.Serving() != 0 && !ev.g.paused() {
		// What can't be evicted now is at the next tick of evictLoop.
		_ = ev.g.propose(&fsm.Unit{})
	}
}

// OutOfMemory reports whether commands that may need memory are refused: more
// is used than maxmemory allows and nothing can be evicted.
func (ev *Eviction) OutOfMemory() bool {
	return ev.Bounded() && ev.g.usable((*fsm.Machine).OutOfMemory)
}

// refused answers a unit that certainly will be refused for want of memory, so
// that it takes no place in the log, and reports whether it has.
func (ev *Eviction) refused(u *fsm.Unit) bool {
	if !ev.Bounded() || len(u.Ops) == 0 || ev.g.Startup.Following() != nil || ev.g.Region.Now().IsCopy() {
		return false
	}
	return ev.g.usable(func(m *fsm.Machine) bool { return m.OutOfMemory() && m.Refused(u) })
}

// ownUnit returns the unit of steps that the group itself puts into an entry.
func ownUnit(ops []fsm.Op) *fsm.Unit {
	return &fsm.Unit{Ops: ops, Reply: &resp.Writer{Discard: true}}
}

// Sessions ask a group for these: see transport.Group.

// MakeRoom evicts once, as before a write: see Eviction.MakeRoom.
func (g *Group) MakeRoom() { g.Eviction.MakeRoom() }

// Short reports whether more memory is used than allowed and something can be evicted.
func (g *Group) Short() bool { return g.Eviction.Short() }

// OutOfMemory reports whether commands that may need memory are refused.
func (g *Group) OutOfMemory() bool { return g.Eviction.OutOfMemory() }
