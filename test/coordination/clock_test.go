package coordination

import "testing"

// This file models a shard's lease clock with two leader processes and two entries in flight. L3
// holds if the clock never advances by more than the real time since a request was sent. For L5,
// real time stops when the outage ends, so that every later advance is charged to the outage.

const (
	sameProcessOnly  rule = "only readings of the same process are subtracted"
	excessIsDropped  rule = "time above the cap is dropped permanently"
	readAfterBatch   rule = "the reading is taken after the entry's commands have arrived"
	capFromApplied   rule = "the cap starts at an applied reading, not at a proposed one"
	capLagsOneEntry  rule = "the cap starts at what was applied when the previous entry was built"
	capFromOwn       rule = "the cap ignores readings of other processes"
	capCountsPending rule = "the shortest ttl includes ACQUIREs that are in flight"
	pauseStopsClock  rule = "the reading stands still while client writes are paused"
)

func TestLeaseClock(t *testing.T) {
	verify(t, "renewal", clockCase{request: true, elections: 2}.build, needs{
		sameProcessOnly: "L3", excessIsDropped: "L3", readAfterBatch: "L3",
	})
	verify(t, "outage", clockCase{outage: true, elections: 2}.build, needs{
		capFromApplied: "L5", capLagsOneEntry: "L5", capFromOwn: "L5",
	})
	verify(t, "pause", clockCase{outage: true, pause: true}.build, needs{pauseStopsClock: "L5"})
	verify(t, "shorter lease", clockCase{request: true, shorter: true, outage: true}.build, needs{
		capCountsPending: "L5",
	})
}

const (
	fifth     = 1 // A fifth of the observed lease's ttl.
	longFifth = 3 // The same for the shard's other leases.
	horizon   = 4 // The real time that an execution covers.
)

type clockEntry struct {
	exists, request  bool
	process, reading int8
}

type clockProcess struct {
	reading int8
	elapsed int8 // Monotonic time that is not in the reading yet.
	applied int8 // The last applied reading.
	base    int8 // The value of applied when the previous entry was built.
}

type clockState struct {
	now, elections, leader int8
	processes              [2]clockProcess
	flight                 [2]clockEntry
	last                   clockEntry // The last applied entry.
	request, outage        uint8
	slack                  int8 // Real time since the request, minus the lease time that is used.
	charged                int8 // Lease time used since the outage began.
}

type clockCase struct {
	elections int8
	request   bool // A client sends RENEW.
	shorter   bool // The request is instead the ACQUIRE of the observed lease.
	outage    bool
	pause     bool // During the outage entries commit, but client writes do not.
}

type clockModel struct {
	model[clockState]
	clockCase
}

func (c clockCase) build(r rules) *model[clockState] {
	m := &clockModel{clockCase: c}
	m.rules = r
	m.start.processes[0] = clockProcess{reading: 20, applied: 20, base: 20}
	m.start.last = clockEntry{reading: 20}
	m.event("time passes", (*clockState).tick)
	m.step("build", func(s *clockState) { m.propose(s, false) })
	m.step("apply", m.apply)
	m.event("elect the same process", func(s *clockState) { m.elect(s, s.leader) })
	m.event("elect the other process", func(s *clockState) { m.elect(s, 1-s.leader) })
	if c.request {
		m.event("build with request", func(s *clockState) { m.propose(s, true) })
	}
	if c.outage {
		m.event("outage begins", func(s *clockState) {
			// Entries in flight before a pause would carry time that is not part of it.
			if s.outage == notBegun && (!c.pause || !s.flight[0].exists) {
				s.outage = underWay
			}
		})
		m.step("outage ends", func(s *clockState) {
			if s.outage == underWay {
				s.outage, s.now = finished, horizon
			}
		})
	}
	return &m.model
}

func (s *clockState) tick() {
	if s.now == horizon {
		return
	}
	s.now++
	for i := range s.processes {
		s.processes[i].elapsed++
	}
	if s.request != notBegun {
		s.slack++
	}
}

// elect loses the entries in flight. A new leader applies the surviving entries before it builds
// any, so the model applies those before the election.
func (m *clockModel) elect(s *clockState, leader int8) {
	if s.elections < m.elections {
		s.elections++
		s.leader, s.flight = leader, [2]clockEntry{}
	}
}

func (m *clockModel) propose(s *clockState, request bool) {
	if s.flight[1].exists || request && s.request != notBegun {
		return
	}
	if request {
		s.request = underWay
	}
	p := &s.processes[s.leader]
	if !request || m.has(readAfterBatch) {
		m.read(s, p)
	}
	free := &s.flight[0]
	if free.exists {
		free = &s.flight[1]
	}
	*free = clockEntry{true, request, s.leader, p.reading}
}

// read advances the leader's reading. It never decreases, even if the cap does.
func (m *clockModel) read(s *clockState, p *clockProcess) {
	base, limit := p.base, int8(fifth)
	switch {
	case !m.has(capFromApplied):
		base = p.reading
	case !m.has(capLagsOneEntry):
		base = p.applied
	}
	if m.shorter && (s.request == notBegun || s.request == underWay && !m.has(capCountsPending)) {
		limit = longFifth
	}
	advance := max(0, min(p.elapsed, base+limit-p.reading))
	if m.pause && s.outage == underWay && m.has(pauseStopsClock) {
		advance = 0
	}
	p.reading, p.elapsed, p.base = p.reading+advance, p.elapsed-advance, p.applied
	if m.has(excessIsDropped) {
		p.elapsed = 0
	}
	if !m.has(capFromOwn) {
		p.base = s.last.reading
	}
}

func (m *clockModel) apply(s *clockState) {
	e := s.flight[0]
	if !e.exists || s.outage == underWay && !m.pause {
		return
	}
	var advance int8
	if e.process == s.last.process || !m.has(sameProcessOnly) {
		advance = max(0, e.reading-s.last.reading)
	}
	if s.request == finished {
		s.slack -= advance
		m.require("L3", s.slack >= 0)
	}
	if s.outage != notBegun && (!m.shorter || s.request == finished) {
		s.charged += advance
		m.require("L5", s.charged <= fifth)
	}
	if e.request {
		s.request = finished
	}
	s.flight = [2]clockEntry{s.flight[1]}
	s.last = clockEntry{process: e.process, reading: e.reading}
	s.processes[e.process].applied = e.reading
}
