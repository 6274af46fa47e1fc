package store

import (
	"slices"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/resp"
)

// This file lets several transactions that use WATCH share a log entry. Watches are not replicated,
// so the proposer, which is the leader's goroutine that builds entries, decides whether each EXEC
// runs or is aborted.
//
// The proposer decides a watched transaction on the state before its entry. The decision holds only
// if nothing earlier in the entry changes a watched key. An entry therefore starts with as many
// watched transactions as satisfy this. With one per entry, n clients would wait for n round trips.
//
// Requests of different clients are concurrent, so the proposer may reorder them. For fairness, a
// transaction does not overtake a write that names one of its watched keys.

// watchesFirst returns reqs in the order for the next entry, and how many at the start may be
// decided on the current state.
func (g *Group) watchesFirst(reqs []*request) (ordered []*request, decidable int) {
	if len(reqs) < 2 || !slices.ContainsFunc(reqs[1:], (*request).isWatched) {
		return reqs, min(len(reqs), 1)
	}
	g.mu.RLock()
	defer g.mu.RUnlock()
	var first, unwatched, later []*request
	var changes fsm.WriteSet
	for ; len(reqs) > 0 && reqs[0].movable(); reqs = reqs[1:] {
		q := reqs[0]
		switch w, watched := q.unit.Watched(); {
		case !watched:
			unwatched = append(unwatched, q)
			changes.AddDeclared(q.unit)
		case w.Dirty() && len(q.unit.Ops) == 1: // It will be aborted.
			first = append(first, q)
		case changes.MayBreak(g.machine, w):
			later = append(later, q)
		default:
			first = append(first, q)
			changes.Add(q.unit)
		}
	}
	return slices.Concat(first, unwatched, later, reqs), max(len(first), 1)
}

// isWatched reports whether a request starts with a watched transaction that has not run yet.
func (q *request) isWatched() bool {
	_, watched := q.unit.Watched()
	return watched && q.from == 0
}

// movable reports whether a request is a client's ordinary batch, which has no place to keep in the
// order of key locks or internal operations.
func (q *request) movable() bool {
	internal := func(op fsm.Op) bool { return op.Borrowed != nil || op.Internal() || anyNeedsState(op.Tx) }
	return q.from == 0 && q.position == nil && q.unit.Held == 0 && !slices.ContainsFunc(q.unit.Ops, internal)
}

// breakExpired breaks the watches of reqs whose keys have expired by now. The caller holds the
// shard's lock.
func (g *Group) breakExpired(reqs []*request, now int64) {
	for _, q := range reqs {
		if w, _ := q.unit.Watched(); q.isWatched() && !g.machine.Waiting.WatchHolds(w, now) {
			w.Break()
		}
	}
}

// abort answers a transaction whose watch is broken, and reports whether that completes its request.
// Otherwise the reply takes the transaction's place in the batch.
func abort(q *request) (complete bool) {
	w := &resp.Writer{Proto: q.unit.Reply.Proto}
	w.NullArray()
	if len(q.unit.Ops) > 1 {
		q.unit.Ops[0] = fsm.Op{Raw: w.Buf, Slot: -1}
		return false
	}
	q.unit.Reply.Raw(w.Buf)
	q.done <- nil
	return true
}
