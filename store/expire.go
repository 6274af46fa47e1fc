package store

import (
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/knob"
	"github.com/quorate/quorate/internal/ticks"
)

// Every entry deletes some expired keys. If keys expire while no client writes, the primary commits
// the time with an empty entry. Its loop sleeps until the next key expires, or until an entry adds
// one that expires earlier. Because clocks jump and primaries change, it also checks once a second.
// The same loop serves blocked clients that wait only for time to pass, namely for stream entries
// that have been pending for too long.

// expireEvery is the minimum interval between checks.
const expireEvery = 100 * time.Millisecond

// expiry deletes expired keys in the background.
type expiry struct {
	state   *shardState
	primary proposer
	waiters *fsm.Waiters
	latency latencyMonitor

	step  stepSize      // how many keys an empty entry deletes
	added atomic.Int64  // new expiry times, which raise the next entry's limit (expiresWith)
	on    atomic.Bool   // if false, delete only keys that clients wait for; see SetActiveExpire
	sweep chan struct{} // signals that a client is blocked on an expired key
	due   chan struct{} // signals that a key expires before next
	next  atomic.Int64  // when the loop wakes up, in Unix ms; 0 if that is soon
}

// note counts the new expiries of this primary's own entries, and wakes the loop if a key would
// expire during its sleep. The caller holds the shard's lock for writing.
func (e *expiry) note(m *fsm.Machine, own bool) {
	if n := m.Keyspace().TakeNewExpiries(); n > 0 && own {
		e.added.Add(int64(n))
	}
	next := e.next.Load()
	if next == 0 {
		return
	}
	if at, ok := m.Keyspace().NextExpiry(); ok && at < next {
		e.next.Store(0)
		select {
		case e.due <- struct{}{}:
		default:
		}
	}
}

// pause returns how long the loop may sleep.
func (e *expiry) pause() (left time.Duration) {
	e.state.View(func(m *fsm.Machine) {
		now, long := e.state.now(), ticks.Until(time.Second)
		left = long
		if at, ok := m.Keyspace().NextExpiry(); ok && at < now+long.Milliseconds() {
			left = time.Duration(at-now) * time.Millisecond
		}
		if _, at := m.Waiting.ComeDue(now); at < now+left.Milliseconds() {
			left = time.Duration(at-now) * time.Millisecond
		}
		if left <= knob.ExpireEvery.Time(expireEvery) {
			left = knob.ExpireEvery.Time(expireEvery)
			e.next.Store(0)
		} else {
			e.next.Store(now + left.Milliseconds())
		}
	})
	return left
}

// run deletes expired keys until stopped is closed. Keys on which clients are blocked are deleted
// even if active expiry is off.
func (e *expiry) run(stopped <-chan struct{}) {
	for {
		select {
		case <-stopped:
			return
		case <-e.sweep:
			if e.primary.Serving() != 0 && e.sweeps() {
				// After an error (lost leadership or overload), the next check retries.
				e.primary.propose(&fsm.Unit{})
			}
			continue
		case <-e.due:
		case <-time.After(e.pause()):
		}
		if e.waited() || e.levelLags() {
			e.primary.propose(&fsm.Unit{}) // likewise
		}
		for p := newPacer(e.state.clients, awaitedWork); e.primary.Serving() != 0 && e.on.Load() && e.sweeps() && e.overdue(); p.rest() {
			start := time.Now()
			if e.primary.propose(&fsm.Unit{}) != nil {
				break // likewise
			}
			if e.latency.since(start, ExpireCycle); e.overdue() {
				e.step.adjust(time.Duration(e.state.applyTime.Load()), 2*timeSlice)
			}
		}
	}
}

// levelLags reports whether this primary should write an entry only to raise the shard's feature
// level. Otherwise the replicas of an idle shard would go on reading by the rules of the old one.
func (e *expiry) levelLags() (lags bool) {
	if e.primary.Serving() == 0 || e.state.paused() {
		return false
	}
	e.state.View(func(m *fsm.Machine) { lags = m.Index() > 0 && m.Level() < e.state.level() })
	return lags
}

// waited reports whether a blocked client can be served because time has passed.
func (e *expiry) waited() (come bool) {
	if e.primary.Serving() == 0 || e.state.paused() {
		return false
	}
	e.state.View(func(m *fsm.Machine) { come, _ = m.Waiting.ComeDue(e.state.now()) })
	return come
}

// sweepWaited requests the deletion of expired keys on which clients are blocked.
func (e *expiry) sweepWaited() {
	if e.waiters.TakeStale() {
		select {
		case e.sweep <- struct{}{}:
		default:
		}
	}
}

// sweeps reports whether an entry would delete expired keys. It would not while expiry is paused
// (as by CLIENT PAUSE), or is suspended for replication between regions (fsm.Region.KeepsExpired).
func (e *expiry) sweeps() bool { return !e.state.paused() && !e.state.region.keeps.Load() }

func (e *expiry) overdue() (due bool) {
	e.state.View(func(m *fsm.Machine) {
		at, ok := m.Keyspace().NextExpiry()
		due = ok && at <= e.state.now()
	})
	return due
}
