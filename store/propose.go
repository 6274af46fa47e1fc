package store

import (
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/planted"
	"github.com/quorate/quorate/resp"
)

// Group commit. One entry is in flight at a time; everything that queues up
// meanwhile becomes the next one. An entry costs about a millisecond of CPU
// over three nodes whatever it carries, so fewer and larger entries are what
// makes a group fast, and two in flight were slower than one in every
// measurement.
//
// One in flight also means that whoever builds an entry sees the very state it
// will run on: that is what decides WATCH.

// request is a unit that waits for its entry.
type request struct {
	unit  *fsm.Unit
	bytes int64
	from  int        // steps before it have been in an entry
	rest  *fsm.Unit  // the others, in the entry that is the unit's last
	done  chan error // capacity 1

	number   uint64         // of its position among those that need keys, while some are lent; 0: none
	position *queuePosition // nil: nothing is special about it
}

// answer ends the request. Part of it may have been executed: then nothing
// else than that the outcome isn't known may be said.
func (q *request) answer(err error) {
	if err != nil && q.from > 0 {
		err = ErrUncertain
	}
	q.done <- err
}

// propose queues a unit and waits for its answer.
func (g *Group) propose(u *fsm.Unit) error {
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
	var entry []byte
	for {
		gather.look(g.reads.count.Load())
		reqs, waiting := g.queue.take(g.opt.MaxEntryBytes, gather.want, gather.patience(g.opt.Gather))
		if reqs == nil {
			g.Participant.refuseAll(ErrClosed)
			return
		}
		gather.got(len(reqs), waiting)
		reqs = g.Snapshots.dropTooLate(reqs)
		for reqs = g.Participant.admit(reqs); len(reqs) > 0 || g.Blocked.urgent(); reqs = g.Participant.admit(reqs) {
			if reqs = dropAbandoned(reqs, gather.took); len(reqs) == 0 && !g.Blocked.urgent() {
				break
			}
			var b *batch
			b, entry, reqs = g.buildEntry(entry, reqs)
			if b == nil {
				entry = entry[:0]
				continue
			}
			var err error
			gather.bytes, b.behind = len(entry), reqs
			if planted.On(planted.TwoInFlight) {
				go g.commit(b, entry) // its end is waited for by who gets the answers
			} else {
				gather.took, err = g.commit(b, entry)
			}
			// The library and its caches keep the entry's bytes.
			entry = nil
			if err == errLeft {
				break // and all that waited behind it were answered
			}
			if err == nil && b.cut != nil {
				reqs = b.continueCut(reqs)
			}
			if err != nil && len(b.served) > 0 {
				time.Sleep(retryServe)
			}
		}
	}
}

// continueCut returns the requests for the next entry, after the entry of b has run only the first
// steps of its last request.
func (b *batch) continueCut(reqs []*request) []*request {
	q := b.cut
	if !b.cutPart.Stopped {
		q.from = b.upTo
		return append([]*request{q}, reqs...)
	}
	fsm.Skip(q.unit.Ops[b.upTo:], q.unit.Reply)
	q.unit.Index = b.cutPart.Index
	q.answer(nil)
	return reqs
}

// commit proposes an entry and answers its units. It returns how long that took,
// and the error that the units got.
func (g *Group) commit(b *batch, entry []byte) (time.Duration, error) {
	start := time.Now()
	b.began, b.bytes = start, len(entry)
	g.mu.Lock()
	g.pending = b
	g.mu.Unlock()
	err := g.apply(entry)
	g.mu.Lock()
	if b.left {
		g.mu.Unlock()
		g.sizeEstimate.stuck.Store(false)
		return time.Since(start), errLeft
	}
	g.pending = nil
	switch {
	case b.applied:
		err = nil // applied here, so committed, whatever the library said
	case err == nil:
		err = ErrUncertain // committed, but not by this machine: it was replaced or is broken
	}
	g.mu.Unlock()
	took := time.Since(start)
	if err == nil && g.opt.Observer != nil {
		g.opt.Observer.Entry(len(b.units), len(entry), took)
	}
	g.answer(b, err)
	return took, err
}

// answer ends the requests of an entry.
func (g *Group) answer(b *batch, err error) {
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

// apply hands an entry to Raft. While leadership is being handed over Raft refuses entries without logging them. That
// may fail, so the entry waits for the outcome, which the library knows after an election's time at the latest.
func (g *Group) apply(entry []byte) error {
	var deadline time.Time
	for {
		_, err := g.Replica.Apply(entry)
		if err != ErrNotLeader || !g.Leading() {
			return err
		}
		if now := time.Now(); deadline.IsZero() {
			deadline = now.Add(2 * g.Replica.opt.Timeout)
		} else if now.After(deadline) {
			return err
		}
		time.Sleep(time.Millisecond)
	}
}
