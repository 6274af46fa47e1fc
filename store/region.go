package store

import (
	"reflect"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/fsm"
)

// Region is what a replica has heard of the regions of its database, for who can't wait for its lock.
type Region struct {
	state atomic.Pointer[fsm.RegionState]
	keeps atomic.Bool // see fsm.Region.KeepsExpired
}

// Now returns that; nil: there never were any.
func (r *Region) Now() *fsm.RegionState { return r.state.Load() }

// noteRegion notes what the state says. The caller holds g.mu for writing.
func (g *Group) noteRegion(m *fsm.Machine) {
	before, now := g.Region.Now(), fsm.RegionOf(m).State()
	if now != nil || before != nil {
		g.Region.keeps.Store(fsm.RegionOf(m).KeepsExpired())
	}
	if before == now {
		return
	}
	if g.Region.state.Store(now); now.IsCopy() && !before.IsCopy() || now.Merges() && (!before.Merges() || !reflect.DeepEqual(before.Homes, now.Homes)) {
		g.Blocked.waiters.Drop(fsm.Deposed) // they are sent again, to the home
	}
}

// piecesWait is how long another region waits for pieces before it hears that there are none.
const piecesWait = time.Second

// awaitPieces holds back the question of another region while there is nothing to say. To have that region ask again and again would make its clients wait, or
// keep an idle group busy.
func (g *Group) awaitPieces(u *fsm.Unit) {
	q := fsm.AwaitsPieces(u)
	if q == nil {
		return
	}
	g.applyWaiters.waiting.Add(1)
	defer g.applyWaiters.waiting.Add(-1)
	over := time.NewTimer(piecesWait)
	defer over.Stop()
	for g.Serving() != 0 {
		coming := g.applyWaiters.coming()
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
