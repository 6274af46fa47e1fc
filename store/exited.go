package store

import (
	"time"

	"github.com/quorate/quorate/slots"
)

// If the processes of too many voters have exited, the shard has no majority anywhere. Unlike a replica
// that is cut off, one that survives knows this, because their machines refuse connections. That changes
// how it treats writes:
//
//   - A primary proposes nothing more, so that it leaves no further outcome unknown. A voter that stops
//     cleanly counts as exited before it closes, and stays until the last entries are committed.
//   - A write whose outcome is already unknown (doubt.go) waits longer. No other node could serve its
//     client, and workers exit on ErrUncertain.

// restartTimeout limits that wait.
const restartTimeout = 30 * time.Second

// AwaitsRestart reports whether a write that has been in doubt since the given time should keep
// waiting for its outcome.
func (r *Replica) AwaitsRestart(since time.Time) bool {
	return time.Since(since) < restartTimeout && r.lacksMajority(r.opt.Restarting)
}

// awaitMajority waits while this primary cannot commit an entry, until it steps down or a voter returns.
func (g *Group) awaitMajority() {
	// Set building before each check, so that NeedsLeavers cannot miss an entry that has passed it.
	for g.building.Store(true); g.paused(); g.building.Store(true) {
		g.building.Store(false)
		select {
		case <-g.stopped:
			return
		case <-time.After(applyPoll):
		}
	}
}

// paused reports whether this replica is a primary that must not propose.
func (g *Group) paused() bool { return g.lacksMajority(g.Replica.opt.Exited) && g.Leading() }

// NeedsLeavers reports whether this primary has entries that it could not commit without the voters that
// have announced their exit.
func (g *Group) NeedsLeavers() bool {
	if !g.paused() {
		return false
	}
	building := g.building.Load() // Read it first: an entry is pending before this is cleared.
	g.mu.RLock()
	defer g.mu.RUnlock()
	return building || len(g.pending) > 0
}

// lacksMajority reports whether the voters that are not gone are too few. gone may be nil.
func (r *Replica) lacksMajority(gone func(node string) bool) bool {
	if gone == nil {
		return false
	}
	others, need := r.voters()
	for _, s := range others {
		if need > 0 && !gone(slots.NodeOf(string(s.ID))) {
			need--
		}
	}
	return need > 0
}
