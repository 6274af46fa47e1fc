package store

import (
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/ticks"
)

// Every entry deletes some of the expired keys. When keys come due and nobody writes, the leader commits time with an empty one.
// Its loop sleeps until the next key comes due, or an entry brings one that does so before. As clocks jump and leaders change, it
// looks once a second in any case. It also looks for clients that wait for what time alone brings: entries of a stream that have been
// pending for too long.

// expireEvery is the pause between two looks while keys come due.
const expireEvery = 100 * time.Millisecond

// expiry has expired keys deleted that nobody asks for.
type expiry struct {
	state   *shardState
	primary proposer
	waiters *fsm.Waiters
	latency latencyMonitor

	on    atomic.Bool   // also those that nobody waits for (DEBUG SET-ACTIVE-EXPIRE)
	sweep chan struct{} // of one: somebody waits for a key that has expired
	due   chan struct{} // of one: a key comes due before next
	next  atomic.Int64  // until when the loop sleeps, Unix ms; 0: not for long
}

// note wakes the loop up if a key comes due while it sleeps. The caller holds g.mu for writing.
func (e *expiry) note(m *fsm.Machine) {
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
		if left <= expireEvery {
			left = expireEvery
			e.next.Store(0)
		} else {
			e.next.Store(now + left.Milliseconds())
		}
	})
	return left
}

// run is the loop, until the group stops. Keys that somebody waits for are deleted whether it looks for others or not.
func (e *expiry) run(stopped <-chan struct{}) {
	for {
		select {
		case <-stopped:
			return
		case <-e.sweep:
			if e.primary.Serving() != 0 && e.sweeps() {
				e.primary.propose(&fsm.Unit{}) // an error is leadership lost or an overload: the next look tries again
			}
			continue
		case <-e.due:
		case <-time.After(e.pause()):
		}
		if e.waited() || e.levelLags() {
			e.primary.propose(&fsm.Unit{}) // likewise
		}
		for e.primary.Serving() != 0 && e.on.Load() && e.sweeps() && e.overdue() {
			start := time.Now()
			if e.primary.propose(&fsm.Unit{}) != nil {
				break // likewise
			}
			e.latency.since(start, ExpireCycle)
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

// waited reports whether time has brought something for a client that waits.
func (e *expiry) waited() (come bool) {
	if e.primary.Serving() == 0 || e.state.paused() {
		return false
	}
	e.state.View(func(m *fsm.Machine) { come, _ = m.Waiting.ComeDue(e.state.now()) })
	return come
}

// sweepWaited has keys deleted that have expired and that somebody waits for.
func (e *expiry) sweepWaited() {
	if e.waiters.TakeStale() {
		select {
		case e.sweep <- struct{}{}:
		default:
		}
	}
}

// sweeps reports whether an entry would delete keys whose time is over.
func (e *expiry) sweeps() bool { return !e.state.paused() && !e.state.region.keeps.Load() }

func (e *expiry) overdue() (due bool) {
	e.state.View(func(m *fsm.Machine) {
		at, ok := m.Keyspace().NextExpiry()
		due = ok && at <= e.state.now()
	})
	return due
}
