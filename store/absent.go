package store

import (
	"time"

	"github.com/quorate/quorate/slots"
)

// This file limits the writes whose outcome stays unknown when a shard loses its majority:
//
//   - A primary proposes nothing while too many voters are disconnected. A voter that stops cleanly
//     counts as such before it closes, and stays until the last entries are committed.
//   - A write whose outcome is already unknown (doubt.go) waits longer if the machines of those voters
//     refuse connections. The shard then has no majority anywhere, so no other node could serve the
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
	for g.building.Store(true); g.cannotCommit(); g.building.Store(true) {
		g.building.Store(false)
		select {
		case <-g.stopped:
			return
		case <-time.After(applyPoll):
		}
	}
}

// cannotCommit reports whether this replica is a primary that must not propose.
func (g *Group) cannotCommit() bool { return g.lacksMajority(g.Replica.opt.Absent) && g.Leading() }

// NeedsLeavers reports whether this primary has entries that it could not commit without the voters that
// have announced their exit.
func (g *Group) NeedsLeavers() bool {
	if !g.cannotCommit() {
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
