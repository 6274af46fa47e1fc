package store

// If a node's shards share maxmemory, the node decides which of them evict
// (node/internal/eviction). In each round of eviction, it collects a sample of keys from each
// primary (a survey), and then tells each how much to free (an order). This file is the shard's
// side: it answers surveys, carries out orders, and lets writes wait.

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/fsm"
)

// SharedMemory makes a shard's commands wait while its node evicts keys.
type SharedMemory interface {
	// Active reports whether the shards share a limit.
	Active() bool
	// Admit waits until a write may add about growth bytes, or until waiting cannot help. A write
	// that holds locks does not queue behind earlier writes, which may be waiting for those locks.
	Admit(growth int64, holdsLocks bool)
	// Release must follow Admit when the write has finished.
	Release(growth int64)
	// Short reports whether reads should call MakeRoom.
	Short() bool
	// MakeRoom waits while Short returns true.
	MakeRoom()
}

// MemoryUsage describes a shard after a log entry.
type MemoryUsage struct {
	Index uint64 `json:"index"`
	Used  int64  `json:"used"`
	Keys  int    `json:"keys"` // The number that maxmemory-policy may evict.
}

// An EvictionSurvey describes what a primary could evict.
type EvictionSurvey struct {
	MemoryUsage
	Evictable int64                `json:"evictable"` // The estimated bytes of Keys.
	Drawn     []fsm.EvictionSample `json:"drawn"`     // Empty while eviction is paused.
	Samples   int                  `json:"samples"`   // maxmemory-samples
	PerEntry  int                  `json:"per_entry"` // The most keys that one order evicts.
}

// An EvictionOrder asks a primary to evict keys in one log entry.
type EvictionOrder struct {
	Bytes int64  `json:"bytes"` // How much to free.
	Floor int64  `json:"floor"` // The usage at which to stop, even if less was freed.
	Least uint64 `json:"least"` // Keys with a lower score stay.
	Paced bool   `json:"paced"` // No write is waiting, so the eviction gives way to clients.
}

// orders passes one EvictionOrder at a time to the proposer, the goroutine that builds the shard's
// log entries. Evict stores the order in next, and proposes an empty batch to cause an entry. The
// proposer then calls ordered, which chooses the keys on the state that the entry will run on.
type orders struct {
	turn   chan struct{} // capacity 1; guards pacer
	pacer  *pacer
	next   atomic.Pointer[EvictionOrder]
	chosen atomic.Int64 // bytes that the proposer has chosen for it
}

// surveySize is the number of samples in a survey.
const surveySize = 64

var errNotEvicted = errors.New("the chosen keys cannot be evicted")

// orderSettings returns the settings for orders. It raises the tenacity, and thus the keys per
// entry, because a round is too costly to evict only a few keys.
func (ev *Eviction) orderSettings() *fsm.MemoryLimit {
	l := *ev.limits.Load()
	l.Tenacity = max(l.Tenacity, catchUpTenacity)
	return &l
}

func (ev *Eviction) usage(m *fsm.Machine) MemoryUsage {
	return MemoryUsage{Index: m.Index(), Used: m.Used(), Keys: m.Candidates(ev.limits.Load().Policy)}
}

func (ev *Eviction) isShared() bool { return ev.Bounded() && ev.shared != nil && ev.shared.Active() }

// Paused reports whether the shard must not evict at present.
func (ev *Eviction) Paused() bool { return ev.state.paused() }

// Survey samples the evictable keys. Nodes that ask between the same entries get the same keys.
func (ev *Eviction) Survey() (s EvictionSurvey) {
	l := ev.orderSettings()
	ev.state.usable(func(m *fsm.Machine) bool {
		s = EvictionSurvey{MemoryUsage: ev.usage(m), Evictable: m.Evictable(l), Samples: l.Samples, PerEntry: l.KeysPerEntry()}
		if !ev.Paused() {
			s.Drawn = fsm.NewEvictor(m.Index()).Sample(m, l, ev.state.now(), surveySize)
		}
		return true
	})
	return s
}

// Evict carries out an order on the primary. freed includes what others have freed since the survey.
func (ev *Eviction) Evict(ctx context.Context, o EvictionOrder) (freed int64, after MemoryUsage, err error) {
	select {
	case ev.orders.turn <- struct{}{}:
		defer func() { <-ev.orders.turn }()
	case <-ctx.Done():
		return 0, after, ctx.Err()
	}
	if ev.UsedMemory() > o.Floor {
		before, start := ev.state.stats.Evicted.Load(), time.Now()
		ev.orders.next.Store(&o)
		err = ev.primary.propose(&fsm.Unit{})
		ev.orders.next.Store(nil)
		if freed = ev.orders.chosen.Swap(0); err == nil && freed > 0 && ev.state.stats.Evicted.Load() == before {
			err = errNotEvicted // For example, another region writes them.
		}
		if o.Paced {
			ev.orders.pacer.since = start
			ev.orders.pacer.rest()
		}
	}
	ev.state.usable(func(m *fsm.Machine) bool {
		after = ev.usage(m)
		freed = max(freed, o.Floor+o.Bytes-after.Used)
		return true
	})
	return freed, after, err
}

// ordered returns the evictions for the pending order, if any. The proposer calls it with the shard's
// lock held.
func (ev *Eviction) ordered(now int64) []fsm.Op {
	o := ev.orders.next.Swap(nil)
	if o == nil {
		return nil
	}
	defer ev.latency.since(time.Now(), EvictionCycle)
	m, l := ev.state.machine, ev.orderSettings()
	l.Least = o.Least
	ops, bytes := ev.evictor.Free(m, l, min(o.Bytes, m.Used()-o.Floor), now)
	ev.orders.chosen.Store(bytes)
	return ops
}

// Expect records, for Expected, the usage that the shard's primary on another node has reported in
// its answer to a survey or an order.
func (ev *Eviction) Expect(u MemoryUsage) { ev.expected.Store(&u) }

// Expected returns UsedMemory and CanEvict, without the keys that the primary is known to have
// deleted. A lagging replica must not cause further evictions. It never blocks.
func (ev *Eviction) Expected() (used int64, evictable bool) {
	if u := ev.expected.Load(); u != nil && u.Index > ev.index.Load() {
		return min(u.Used, ev.UsedMemory()), u.Keys > 0
	}
	return ev.UsedMemory(), ev.CanEvict()
}

// admit waits until a batch may add data. If it returns a growth above zero, the caller must pass
// that to SharedMemory.Release.
func (ev *Eviction) admit(u *fsm.Unit) (growth int64) {
	if !ev.isShared() || ev.primary.Serving() == 0 {
		return 0
	}
	for i := range u.Ops {
		growth += u.Ops[i].Growth()
	}
	if growth == 0 && u.RunsScript() {
		growth = int64(unitBytes(u))
	}
	if growth > 0 {
		ev.shared.Admit(growth, u.Held != 0 || u.Borrowed() != nil)
	}
	return growth
}
