package store

import (
	"cmp"
	"slices"
	"time"
)

// If a primary is deposed while an entry is in flight, Raft cannot say whether the next primary will
// commit it. The replica then keeps the entry's clients waiting, and learns the outcome as a follower. If it
// applies the entry, they get their replies as usual.
//
// Otherwise, it waits until it has applied an entry of a later term. Terms never decrease along the log,
// so it has then applied every entry of its own term that will ever be committed. Raft may also have
// stored the entry in a later term, if this replica was elected again before raft.Apply took it. But an
// entry names the term for which it was built, and has no effect in any other (fsm.Effective). The
// clients can therefore be told that nothing was executed.

// doubtTimeout is how long a former primary waits for the outcome of an entry. If it has not heard of a
// later term, the time counts from the proposal. It is then cut off, has already waited for seconds
// before it stepped down, and its clients are better off elsewhere.
const doubtTimeout = 4 * time.Second

// termFor returns the term for an entry of reqs. serving is the result of Serving.
//
// A forwarded batch may take effect only in the term of its ticket. If that is over, the entry names
// it, and so has no effect at all. That is rare, because such a batch is refused when it arrives.
func (g *Group) termFor(reqs []*request, serving uint64) uint64 {
	term := cmp.Or(serving, g.raft.CurrentTerm())
	for _, q := range reqs {
		term = min(term, cmp.Or(q.unit.Ticket().Term, term))
	}
	return term
}

// doubts reports whether Raft has answered an entry with err without deciding it, and clients wait for
// it. It then takes over the entry, and answers them later.
func (g *Group) doubts(b *proposal, err error) bool {
	if err != ErrUncertain || b.term == 0 {
		return false
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	// The requests of an entry that was left have been answered, and may already be in use again.
	forClient := func(q *request) bool { return q.unit.Client != 0 || q.unit.Borrowed() != nil }
	if b.applied || b.left || len(b.served) == 0 && b.cut == nil && !slices.ContainsFunc(b.requests, forClient) {
		return false
	}
	b.behind = nil // The proposer continues with them.
	// Owned by Group. It ends after a timeout, or when g.stopped closes; Close waits.
	g.wg.Go(func() { g.resolve(b) })
	return true
}

// resolve answers the clients of an entry that was in flight when its term ended.
func (g *Group) resolve(b *proposal) {
	err, began := ErrUncertain, time.Now()
	later := uint64(0)                                          // A committed entry of a later term.
	_ = g.awaitApplied(began.Add(restartTimeout), func() bool { // After a timeout, err remains.
		// termOf reads the log, which may hang. The term and the commit index then do not advance.
		heard := g.raft.CurrentTerm() > b.term
		if at := g.raft.CommitIndex(); heard && later == 0 && g.termOf(at) > b.term {
			later = at
		}
		passed := later != 0 && !g.lacks(later)
		unheard := !heard && time.Since(b.began) > doubtTimeout
		// Once a later term has committed, this replica only has to apply the log.
		late := later == 0 && (unheard || time.Since(began) > doubtTimeout) && !g.AwaitsRestart(began)
		g.mu.RLock()
		defer g.mu.RUnlock()
		if passed && !b.skipped && g.unusable == nil {
			err = ErrNotLeader
		}
		return !passed && !b.applied && !late
	})
	if _, err = g.settle(b, err); err == errLeft {
		return
	}
	if g.answer(b, err); err == nil && b.cut != nil {
		for _, q := range b.continueCut(nil) {
			q.answer(ErrNotLeader)
		}
	}
}
