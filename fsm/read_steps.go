package fsm

import (
	"sync"

	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/internal/panics"
)

// Reads of large values in steps, which take the lock that Apply takes by themselves. A read holds the group's lock, and a write that waits for it holds up all
// that come behind. So a read that would take long freezes its value (keyspace.Frozen) and gives the lock back. It gathers the
// elements as they were a few at a time, with the lock, and does the rest without it. Reads that also look at other
// keys can't, as these would change meanwhile.

// stepwise is what is left to do of a step of a unit.
type stepwise struct {
	call.Steps
	value *keyspace.Frozen
	call  *frame
	at    int // the step
}

// gathered is how many calls of gather are made under one hold of the lock.
const gathered = 16

// InSteps leaves the rest of a read to Unit.Finish. The steps get a copy of the frame, because the
// original is reused as soon as the handler returns.
func (h callHost) InSteps(e *keyspace.Entry, begin func(*ReadCall, *keyspace.Frozen) call.Steps) bool {
	c := h.f
	if c.later == nil || c.Scripted || !e.Large() {
		return false
	}
	f, begun := freezeValue(e), false
	defer func() {
		if !begun { // begin has panicked
			thawValue(f)
		}
	}()
	own := *c
	own.later = nil
	own.bind(c.m, c.Time, c.Writer)
	c.later.steps = &stepwise{Steps: begin(&own.ReadCall, f), value: f, call: &own}
	begun = true
	return true
}

// freezeValue and thawValue release their lock even if they panic, because reads recover.
func freezeValue(e *keyspace.Entry) *keyspace.Frozen {
	freezing.Lock()
	defer freezing.Unlock()
	return e.Freeze()
}

func thawValue(f *keyspace.Frozen) {
	freezing.Lock()
	defer freezing.Unlock()
	f.Thaw()
}

// Finish does what is left of a unit that Read has run with InSteps, without the group's lock, of which rlock is the half for
// reading. Nothing may be left if nobody is going to call it.
func (u *Unit) Finish(rlock sync.Locker) {
	s := u.steps
	if s == nil {
		return
	}
	m, mark := s.call.m, len(u.Reply.Buf)
	took := m.startStopwatch()
	took.from, took.start = s.at, took.start-u.Ops[s.at].took
	defer func() {
		u.Reply.Most = 0
		if v := recover(); v != nil {
			panics.Report(v, "in", "a read")
			u.Reply.Buf = u.Reply.Buf[:mark]
			u.Reply.Error(errPoison)
			m.Stats.Panics.Add(1)
		}
	}()
	u.gatherSteps(rlock)
	u.Reply.Most, u.Reply.From = u.Measure, mark
	s.Finish()
	if u.Reply.Full {
		u.Reply.Refuse(mark, errNoReply)
	}
	u.Missing = u.Reply.Missing
	took.done(u.Ops[:s.at+1], s.at)
}

// gatherSteps collects the elements of the frozen value. It thaws the value and releases the lock
// even if it panics.
func (u *Unit) gatherSteps(rlock sync.Locker) {
	s, locked := u.steps, false
	defer func() {
		if !locked {
			rlock.Lock()
		}
		defer rlock.Unlock()
		u.dropSteps()
	}()
	for next, n := 0, s.value.Len(); next < n; {
		rlock.Lock()
		locked = true
		for i := 0; i < gathered && next < n; i++ {
			next = s.Gather(next)
		}
		locked = false
		rlock.Unlock()
		s.Keep()
	}
}

// dropSteps forgets what is left to do. The caller has the group's lock for reading.
func (u *Unit) dropSteps() {
	if u.steps != nil {
		thawValue(u.steps.value)
		u.steps = nil
	}
}
