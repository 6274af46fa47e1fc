package fsm

import (
	"sync"

	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/internal/knob"
	"github.com/quorate/quorate/internal/panics"
)

// This file reads large values incrementally.
//
// A read holds the shard's lock, and a write that waits for the lock delays all later commands. A
// long read therefore freezes its value (keyspace.Frozen) and releases the lock. It then takes the
// lock repeatedly to gather a few of the frozen elements, and does the remaining work without it. A
// read that also uses other keys cannot do this, because they could change in between.

// stepwise is the unfinished part of an incremental read.
type stepwise struct {
	call.Steps
	value *keyspace.Frozen
	call  *frame
	at    int // The index of the read in Unit.Ops.
}

// gathered is the number of calls to Steps.Gather per acquisition of the lock.
const gathered = 16

// InSteps leaves the rest of a read to Unit.Finish. The steps get a copy of the frame, because the
// original is reused as soon as the handler returns.
func (h callHost) InSteps(e *keyspace.Entry, begin func(*ReadCall, *keyspace.Frozen) call.Steps) bool {
	c := h.f
	if c.later == nil || c.Scripted || c.wanted.any() || !e.Large() {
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

// freezeValue and thawValue change a value that other clients share, so a read must not recover from
// a panic in them.
func freezeValue(e *keyspace.Entry) *keyspace.Frozen {
	defer panics.Exit()
	freezing.Lock()
	defer freezing.Unlock()
	return e.Freeze()
}

func thawValue(f *keyspace.Frozen) {
	defer panics.Exit()
	freezing.Lock()
	defer freezing.Unlock()
	f.Thaw()
}

// Finish completes the incremental read, if any, that Read has left in a batch with InSteps. rlock
// is the shard's read lock, which the caller must not hold. A caller that will not call Finish must
// not set Unit.InSteps.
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
			u.Ops[s.at].Result.Status = Panicked
			m.Stats.Panics.Add(1)
		}
	}()
	// Read has already counted the hits and sent the events. If the reply now exceeds Unit.Measure,
	// the batch runs again, and must not repeat them.
	u.MarkReported()
	u.gatherSteps(rlock)
	u.Reply.Most, u.Reply.From = u.Measure, mark
	s.Finish()
	if u.Reply.Overflows(mark) {
		u.Reply.Refuse(mark, errNoReply)
	}
	u.NeedMemory(u.Reply.Missing - u.Missing) // The writer has counted those of Read too.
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
		for i := 0; i < knob.ReadSteps.Of(gathered) && next < n; i++ {
			next = s.Gather(next)
		}
		locked = false
		rlock.Unlock()
		s.Keep()
	}
}

// dropSteps discards the unfinished read. The caller holds the shard's read lock.
func (u *Unit) dropSteps() {
	if u.steps != nil {
		thawValue(u.steps.value)
		u.steps = nil
	}
}
