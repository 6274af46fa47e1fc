package store

import (
	"errors"
	"slices"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/resp"
)

// This file implements group commit. On a local network, one entry is in flight at a time, and the
// batches that arrive meanwhile form the next one. An entry costs processor time on every replica
// regardless of its content, so fewer, larger entries are faster there. The proposer then also sees
// exactly the state on which its entry will run, which lets it decide WATCH.
//
// If the other replicas are distant, entries that do not need that state overlap: see
// independent.go.

// request is a batch that waits for its entry.
type request struct {
	unit  *fsm.Unit
	bytes int64
	from  int        // operations before this index were in earlier entries
	index uint64     // of the last of those entries
	rest  *fsm.Unit  // the remaining operations, in the batch's last entry
	done  chan error // capacity 1
	alone bool       // its entry must not overlap others

	// For captures; see backlog.go.
	delayed  bool  // it has waited for a backlog
	mayFill  bool  // its entry may fill a backlog, or the memory for captures
	captured int64 // estimated bytes that it adds to one

	number   uint64         // order of arrival while some keys are locked, or 0
	position *queuePosition // nil for an ordinary request
}

// answer completes the request. If only a part of a client's batch has been executed, the batch ends
// there, and its session sends the rest again. Other senders get ErrUncertain.
func (q *request) answer(err error) {
	switch {
	case err == nil || q.from == 0:
	case q.unit.Client != 0 && !errors.Is(err, ErrUncertain):
		q.unit.EndAt(q.from)
		q.unit.Index, err = q.index, nil
	default:
		err = ErrUncertain
	}
	q.done <- err
}

// propose queues a batch and waits for its answer.
func (g *Group) propose(u *fsm.Unit) error {
	u.DropKilled()
	u.ClearResults() // An earlier attempt may have run a part of it as a read.
	size, err := g.mayQueue(u)
	if err != nil {
		return err
	}
	if u.Reply == nil {
		u.Reply = &resp.Writer{Discard: true}
	}
	if g.Eviction.refused(u) {
		return nil
	}
	defer g.affords(u)()
	return g.queue.submit(u, size, nil)
}

// proposeLoop builds and commits entries until the queue is closed.
func (g *Group) proposeLoop() {
	gather := &gatherer{}
	for {
		gather.look(g.reads.count.Load())
		reqs, waiting := g.queue.take(g.opt.MaxEntryBytes, gather.want, gather.patience(g.opt.Gather))
		if reqs == nil {
			g.Participant.refuseAll(ErrClosed)
			for _, q := range g.throttle.delayed {
				q.answer(ErrClosed)
			}
			return
		}
		gather.got(len(reqs), waiting)
		g.proposing.Lock()
		g.proposeAll(g.Snapshots.dropTooLate(reqs), gather)
		g.building.Store(false)
		g.proposing.Unlock()
	}
}

// proposeAll proposes entries for reqs, and for the waiters that can be served. It returns when the
// next requests may be taken from the queue.
func (g *Group) proposeAll(reqs []*request, gather *gatherer) {
	var entry []byte
	for reqs = g.runnable(reqs); len(reqs) > 0 || g.Blocked.urgent(); reqs = g.runnable(reqs) {
		g.awaitMajority()
		if reqs = dropAbandoned(reqs, gather.took); len(reqs) == 0 && !g.Blocked.urgent() {
			return
		}
		g.awaitNeighbors()
		g.checkFollowers()
		if growth, ok := g.independent(reqs); ok || g.flight.entries.Load() > 0 {
			start := time.Now()
			if ok {
				g.launch(reqs, growth)
				g.flight.awaitTurn(g.distance())
			} else {
				g.queue.putBack(reqs) // Requests that arrive meanwhile then share their entry.
				g.flight.drain()
			}
			gather.skip(time.Since(start))
			g.queue.awaitReturning()
			return
		}
		var b *proposal
		b, entry, reqs = g.buildEntry(entry, reqs)
		if b == nil {
			entry = entry[:0]
			continue
		}
		var err error
		gather.bytes, b.behind = len(entry), reqs
		gather.took, err = g.commit(b, entry)
		// The library and its caches keep the entry's bytes.
		entry = nil
		if err == errLeft {
			return // the requests after it were answered too
		}
		if err == nil && b.cut != nil {
			reqs = b.continueCut(reqs)
		}
		if err != nil && len(b.served) > 0 {
			time.Sleep(retryServe)
		}
	}
}

// continueCut returns the requests for the next entry, after the entry of b has run only the first
// operations of its last request.
func (b *proposal) continueCut(reqs []*request) []*request {
	q, reqs := b.cut, append(b.guard.deferred, reqs...)
	if !b.cutPart.Stopped {
		q.from, q.index = b.upTo, b.cutPart.Index
		return append([]*request{q}, reqs...)
	}
	fsm.Skip(q.unit.Ops[b.upTo:], q.unit.Reply)
	q.unit.Index = b.cutPart.Index
	q.answer(nil)
	return reqs
}

// commit proposes an entry and answers its batches. It returns how long that took,
// and the error that the batches got, or ErrUncertain if they are answered later.
func (g *Group) commit(b *proposal, entry []byte) (time.Duration, error) {
	g.register(b, entry)
	err := g.apply(entry)
	if g.doubts(b, err) {
		return time.Since(b.began), err
	}
	took, err := g.settle(b, err)
	if err != errLeft {
		g.answer(b, err)
	}
	return took, err
}

// register makes the apply loop write an entry's replies to its clients.
func (g *Group) register(b *proposal, entry []byte) {
	b.began, b.bytes = time.Now(), len(entry)
	g.mu.Lock()
	defer g.mu.Unlock()
	g.pending = append(g.pending, b)
}

// settle undoes register after the library has answered with err. It returns how long the entry
// took, and the error for its batches.
func (g *Group) settle(b *proposal, err error) (time.Duration, error) {
	g.mu.Lock()
	g.pending = slices.DeleteFunc(g.pending, func(other *proposal) bool { return other == b })
	switch {
	case b.left:
		g.left--
		g.sizeEstimate.stuck.Store(g.left > 0)
		err = errLeft
	case b.void:
		err = ErrNotLeader
	case b.applied:
		err = nil // it was applied, so it is committed despite any error from the library
	case err == nil:
		err = ErrUncertain // committed, but the machine was replaced or is unusable
	}
	g.mu.Unlock()
	took := time.Since(b.began)
	g.commitTimes.note(took)
	if err == nil && g.opt.Observer != nil {
		g.opt.Observer.Entry(len(b.units), b.bytes, took)
	}
	return took, err
}

// answer ends the requests of an entry.
func (g *Group) answer(b *proposal, err error) {
	g.Blocked.deliver(b, err)
	for _, q := range b.requests {
		if q.rest != nil {
			q.unit.Index, q.rest = q.rest.Index, nil
		}
		q.answer(err)
	}
	if b.cut != nil && err != nil {
		b.cut.answer(err)
	}
}

// apply passes an entry to Raft. During a leadership transfer, Raft refuses entries without logging
// them. The transfer may fail, so apply retries until its outcome is known.
func (g *Group) apply(entry []byte) error {
	var deadline time.Time
	for {
		_, err := g.Replica.Apply(entry)
		if err != ErrNotLeader || !g.Leading() {
			return err
		}
		if now := time.Now(); deadline.IsZero() {
			deadline = now.Add(2 * g.Replica.opt.Timeout)
		} else if now.After(deadline) && !g.awaitsSuccessor() {
			return err
		}
		time.Sleep(time.Millisecond)
	}
}
