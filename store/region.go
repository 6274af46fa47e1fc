package store

import (
	"reflect"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/fsm"
)

// This file is a shard's part in multi-region replication, in which separate servers exchange their
// writes as deltas ("pieces"). The region state tells whether this is a secondary region (IsCopy),
// whether several regions write (Merges), and which region writes which keys (Homes).

// Region is a copy of the shard's region state that can be read without the shard's lock.
type Region struct {
	state atomic.Pointer[fsm.RegionState]
	keeps atomic.Bool // see fsm.Region.KeepsExpired
}

// Now returns the state, or nil if the database has never had regions.
func (r *Region) Now() *fsm.RegionState { return r.state.Load() }

// noteRegion copies the region state from m. The caller holds g.mu for writing.
func (g *Group) noteRegion(m *fsm.Machine) {
	before, now := g.Region.Now(), fsm.RegionOf(m).State()
	if now != nil || before != nil {
		g.Region.keeps.Store(fsm.RegionOf(m).KeepsExpired())
	}
	if before == now {
		return
	}
	if g.Region.state.Store(now); now.IsCopy() && !before.IsCopy() || now.Merges() && (!before.Merges() || !reflect.DeepEqual(before.Homes, now.Homes)) {
		// This region may no longer write the keys of its blocked clients. Release them, so that
		// they are retried in the primary region.
		g.Blocked.waiters.Drop(fsm.Deposed)
	}
}

// deltaWait is how long another region's request waits for deltas before it gets an empty reply.
const deltaWait = time.Second

// awaitDeltas delays another region's request until there are deltas. Periodic polling would either
// delay that region's clients or keep an idle shard busy.
func (g *Group) awaitDeltas(u *fsm.Unit) {
	q := fsm.AwaitsPieces(u)
	if q == nil {
		return
	}
	g.applyWaiters.waiting.Add(1)
	defer g.applyWaiters.waiting.Add(-1)
	over := time.NewTimer(deltaWait)
	defer over.Stop()
	for g.Serving() != 0 {
		coming := g.applyWaiters.nextApplied()
		if !g.usable(func(m *fsm.Machine) bool { return !fsm.RegionOf(m).HasNews(q) }) {
			return
		}
		select {
		case <-coming:
		case <-over.C:
			return
		case <-g.stopped:
			return
		}
	}
}
