package store

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/monotonic"
)

// A change capture (CHANGES CREATE) reports writes to selected keys in a stream, which may be in
// another shard. Its backlog consists of the changes that this shard has recorded, but not
// delivered yet.
//
// The state machine refuses writes to captured keys while a backlog is full. To keep a draining
// backlog from getting there, the proposer (the primary's goroutine that builds entries) delays
// those writes while the backlog is high, that is, above a threshold short of full (fsm.Backlog).
//
// A short command can record a large value, so one entry could fill a whole backlog. Limiting
// entries by an estimate would make most of them needlessly small. Such an entry is instead guarded
// (blocked_scripts.go): it stops where the backlog becomes high, and the rest is deferred.
//
// Delivery may need a key lock, so a request that holds locks or has paused the shards never waits.
// Neither do internal operations and lease renewals. They use the space above that threshold.

// backlogPoll is how often delayed requests are checked if no entry is proposed.
const backlogPoll = 10 * time.Millisecond

// backlogThrottle delays writes to captured keys. The proposer owns the fields that are not atomic.
type backlogThrottle struct {
	delayed []*request       // in order of arrival
	high    map[uint64]drain // the backlogs that are high, by capture ID
	poll    *time.Timer

	lastDelay atomic.Int64              // when a request was last delayed, in monotonic ns
	deadline  atomic.Pointer[time.Time] // if set, no request is delayed after it
}

// gateGrace is how long writes may still be delayed while a pause or a slot migration waits for
// them. Those close the shard's gate to new commands, and wait for the running ones (gate.go).
const gateGrace = time.Second

// hurry limits delays to gateGrace until done is called, and returns how much longer the running
// requests may therefore take, which is zero unless one was delayed recently. The gate adds that to
// its timeout. Without hurry, steady writers could make every such wait time out.
func (t *backlogThrottle) hurry() (extra time.Duration, done func()) {
	deadline := time.Now().Add(gateGrace)
	t.deadline.Store(&deadline)
	if monotonic.Since(t.lastDelay.Load()) < gateGrace {
		extra = gateGrace + gateGrace/2
	}
	return extra, func() { t.deadline.CompareAndSwap(&deadline, nil) }
}

// drain is the last progress of a high backlog.
type drain struct {
	bytes int
	at    time.Time
}

// stalled reports whether the backlog has stopped draining. Writes then no longer wait for it: they
// run until it is full, and are refused after that.
func (d drain) stalled() bool { return time.Since(d.at) >= drainTimeout }

// observe records the sizes of all backlogs. Only a new minimum counts as progress, which bounds
// the wait even if writes that cannot be delayed keep a backlog high.
func (t *backlogThrottle) observe(backlogs []fsm.Backlog) {
	before := t.high
	t.high = nil
	for _, b := range backlogs {
		if !b.High() {
			continue
		}
		d, known := before[b.ID()]
		if !known || b.Bytes() < d.bytes {
			d = drain{b.Bytes(), time.Now()}
		} else if d.stalled() {
			d.bytes = b.Bytes() // Any decrease ends the stall.
		}
		if t.high == nil {
			t.high = map[uint64]drain{}
		}
		t.high[b.ID()] = d
	}
}

// filter delays the requests that add to a high backlog, unless it has stalled, and returns the
// others. inFlight estimates the bytes that the entries in flight will add. If the result could
// fill a backlog, filter sets request.mayFill, so that the entry is guarded. The caller holds the
// shard's lock.
func (t *backlogThrottle) filter(reqs []*request, backlogs []fsm.Backlog, inFlight int64) []*request {
	if t.observe(backlogs); len(backlogs) == 0 {
		return reqs
	}
	deadline := t.deadline.Load()
	mayWait := deadline == nil || time.Now().Before(*deadline)
	passed, total := make([]*request, 0, len(reqs)), inFlight
	for _, q := range reqs {
		waits := false
		q.captured = 0
		for _, b := range backlogs {
			// declared means that the request names a captured key. A script that only might write
			// one counts toward the growth, but does not wait.
			growth, declared := b.Growth(q.unit.Ops[q.from:])
			d, high := t.high[b.ID()]
			q.captured, waits = max(q.captured, growth), waits || declared && high && !d.stalled()
		}
		if waits && mayWait && q.unit.Held == 0 && q.unit.Borrowed() == nil && !q.always() {
			q.delayed, t.delayed = true, append(t.delayed, q)
		} else {
			passed, total = append(passed, q), total+q.captured
		}
	}
	mayFill := slices.ContainsFunc(backlogs, func(b fsm.Backlog) bool { return total > b.Free() })
	for _, q := range passed {
		q.mayFill = mayFill && q.captured > 0
	}
	return passed
}

// runnable returns the waiting and new requests that can be in the next entry. The others wait for
// key locks or backlogs. Only the proposer calls it.
func (g *Group) runnable(reqs []*request) []*request {
	t := &g.throttle
	if len(t.delayed) > 0 {
		reqs, t.delayed = append(t.delayed, reqs...), nil
		t.poll.Stop()
	}
	if reqs = g.Participant.admit(reqs); len(reqs) == 0 && t.high == nil {
		return reqs
	}
	if g.Serving() == 0 {
		t.high = nil
		return reqs
	}
	g.View(func(m *fsm.Machine) {
		reqs = t.filter(reqs, m.Captures().Backlogs(), g.flight.captured.Load())
		g.guardCaptures(reqs)
	})
	if len(t.delayed) > 0 {
		t.lastDelay.Store(monotonic.Now())
		t.poll = time.AfterFunc(backlogPoll, g.Participant.lookAgain)
	}
	return reqs
}
