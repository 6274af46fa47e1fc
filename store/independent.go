package store

import (
	"slices"

	"github.com/quorate/quorate/fsm"
)

// If the other replicas are distant, a shard has several entries in flight, so that a write does
// not wait for the round trip of an earlier one. The proposer, which builds the entries, then no
// longer sees the state on which an entry will run, but it needs that state for WATCH, eviction,
// key locks and blocked clients (waiters). Two designs were considered:
//
//  1. Decide these in the state machine. Every entry could then overlap, but watches, waiters and
//     access times would become replicated state, and reads would have to be logged.
//  2. Overlap only the entries that need no such decision. This changes no format, and leaves all
//     other entries as they are on a local network.
//
// This file implements the second. It rests on one observation: commands that may share an entry
// already run on a state that the proposer has not seen. The entries in flight therefore follow the
// same rules as a single large entry.
//
// A change capture (CHANGES CREATE) reports writes to selected keys in a stream. Its backlog holds
// the changes that it has not delivered yet, and is limited (backlog.go).
//
// Invariants:
//
//   - Either all entries in flight are independent, or there is only one.
//   - An independent entry has no watched transaction and no internal operation of a request,
//     except those of change captures (CHANGES CREATE). Key locks and slot ownership therefore
//     cannot change while one is in flight.
//   - No entry is built while one in flight may unblock a waiter. An independent entry neither
//     blocks a client nor unblocks one that was waiting when the entry was built. Readers of
//     captures are exempt: they are served after any entry that has added to their stream.
//   - The estimated growth of all independent entries in flight fits below the memory limit,
//     and into the backlogs of captures.
//   - Entries enter the log in the order in which they were built. Otherwise an entry could run at
//     a later time than the one from which its expiry times were computed.

// independent reports whether an entry of reqs may overlap others, and estimates by how many bytes
// it lets the data grow. Only the proposer calls it.
func (g *Group) independent(reqs []*request) (growth int64, ok bool) {
	if len(reqs) == 0 || g.Serving() == 0 || g.distance() == 0 || slices.ContainsFunc(reqs, (*request).needsState) {
		return 0, false
	}
	// Admission checks the free disk space without counting the entries in flight. Entries
	// therefore overlap only while neither this node nor the majority is short of it.
	if !g.logs.hasRoom() || g.sizeEstimate.stuck.Load() || Shortage(g.sizeEstimate.majority.Load()) != Enough {
		return 0, false
	}
	for _, q := range reqs {
		for i := range q.unit.Ops {
			growth += q.unit.Ops[i].Growth()
		}
	}
	return growth, g.usable(func(m *fsm.Machine) bool { return g.fits(m, growth) && !g.mayUnblock(reqs) })
}

// needsState reports whether the proposer must see the exact state before or after a request. That
// is so if the request
//
//   - is proposed again because a leadership transfer refused its entry (alone),
//   - may fill the backlog of a capture (mayFill),
//   - continues a batch that began in an earlier entry (from),
//   - has a place in the queue for locked keys (position),
//   - may block (Waiter), or belongs to a pause of the shard (Held), or
//   - has an operation for which anyNeedsState holds.
func (q *request) needsState() bool {
	u := q.unit
	return q.alone || q.mayFill || q.from > 0 || q.position != nil ||
		u.Waiter != nil || u.Held != 0 || anyNeedsState(u.Ops)
}

// anyNeedsState reports whether an operation is watched, cross-shard or internal.
func anyNeedsState(ops []fsm.Op) bool {
	for i := range ops {
		op := &ops[i]
		if op.Watch != nil || op.Borrowed != nil || op.Internal() && !op.DrivesCaptures() || anyNeedsState(op.Tx) {
			return true
		}
	}
	return false
}

// fits reports whether no eviction is due, even if the entries in flight and growth more bytes are
// added. The caller holds the shard's lock.
func (g *Group) fits(m *fsm.Machine, growth int64) bool {
	if !g.Eviction.Bounded() {
		return true
	}
	growth += g.flight.growth.Load()
	return g.Eviction.orders.next.Load() == nil && m.Used()+growth <= m.Limit(0).Max
}

// mayUnblock reports whether a waiter can be served now, or possibly after an entry in flight or
// one of reqs. The caller holds the shard's lock.
func (g *Group) mayUnblock(reqs []*request) bool {
	waiters := g.Blocked.waiters
	if waiters.Len() == 0 || waiters.Due() {
		return waiters.Due()
	}
	arrivals := waiters.Arrivals()
	// A client may have blocked since the entries in flight were checked.
	if arrivals != g.flight.arrivals {
		for _, b := range g.pending {
			if !b.applied && g.Blocked.anyBrings(b.requests) {
				return true
			}
		}
	}
	g.flight.arrivals = arrivals
	return g.Blocked.anyBrings(reqs)
}

// anyBrings reports whether a request may unblock one of the current waiters.
func (bl *Blocked) anyBrings(reqs []*request) bool {
	var empty proposal
	for _, q := range reqs {
		for i := range q.unit.Ops {
			if bl.brings(&empty, &q.unit.Ops[i]) {
				return true
			}
		}
	}
	return false
}

// buildIndependent builds an entry from requests that Group.independent has accepted.
func (g *Group) buildIndependent(reqs []*request) (*proposal, []byte) {
	g.seq++
	s := g.preface(reqs, false)
	d := newDraft(&proposal{now: s.head.Time, requests: reqs}, nil, &s, reqs)
	d.addOwn(s.limits)
	d.addOwn(s.writeBacks)
	for _, q := range reqs {
		d.addOrdered(q.unit, q.unit)
	}
	return d.proposal, d.text
}
