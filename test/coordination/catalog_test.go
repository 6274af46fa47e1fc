package coordination

import (
	"fmt"
	"testing"
)

// This file models the catalog: its master, two shards with copies, and one slot that moves between
// them. The master is a linearizable register, because it migrates like any key. A deposed leader
// or a former owner of slot 0 appears as a delayed push or repair. Log time stands still.

const (
	olderIgnored        rule = "a shard ignores older versions"
	batchCarriesCatalog rule = "the last batch of a migration carries the catalog"
	sealedNotCounted    rule = "a sealed slot does not count toward an acknowledgement"
	assignmentFetches   rule = "a shard fetches the master before it serves an unassigned slot"
	assignmentBlocks    rule = "a slot that is being assigned delays the acknowledgement"
	conflictIsRepaired  rule = "a copy that is ahead of the master is repaired"
	repairRaisesMaster  rule = "a repair raises the master's version instead of overwriting a copy"
	repairSeesContent   rule = "an equal version with other content needs a repair"
	ackSeesContent      rule = "only a copy with the master's version and content counts"
)

func TestCatalog(t *testing.T) {
	verify(t, "migration", catalogCase{migration: true}.build, needs{
		olderIgnored: "coverage", batchCarriesCatalog: "coverage", sealedNotCounted: "coverage",
		repairRaisesMaster: "coverage",
	})
	verify(t, "unassigned slot", catalogCase{assignment: true}.build, needs{
		assignmentFetches: "coverage", assignmentBlocks: "coverage",
	})
	verify(t, "lost writes", catalogCase{loss: true}.build, needs{
		conflictIsRepaired: "convergence", repairSeesContent: "convergence",
		ackSeesContent: "coverage",
	})
	verify(t, "lost writes and migration", catalogCase{loss: true, migration: true}.build, nil)
}

// catalog is one version. Its content is the number of the change that produced it.
type catalog struct{ version, content uint8 }

// The states of the slot.
const (
	slotServed = iota
	slotSealed
	slotUnassigned
	slotAssigned // The map names the next owner, which has fetched the master.
)

type catalogState struct {
	master         catalog
	copies         [2]catalog
	read           catalog // A confirmed read of the master, on which a leader may act much later.
	carried        catalog // The version on its way to the slot's next owner.
	owner, slot    uint8
	changes, acked uint8
	lost           bool
}

type catalogCase struct{ migration, assignment, loss bool }

type catalogModel struct {
	model[catalogState]
	catalogCase
}

func (c catalogCase) build(r rules) *model[catalogState] {
	m := &catalogModel{catalogCase: c}
	m.rules = r
	m.invariant = func(s *catalogState) {
		// A migration can spread a lost version until it is repaired.
		exempt := s.slot != slotServed || s.lost && c.migration
		m.require("coverage", exempt || s.copies[s.owner].content >= s.acked)
	}
	m.quiescent = func(s *catalogState) {
		m.require("convergence", s.copies == [2]catalog{s.master, s.master})
		m.require("progress", s.acked >= s.master.content)
	}
	m.event("change", func(s *catalogState) {
		if s.changes < 3 {
			s.changes++
			s.master = catalog{s.master.version + 1, s.changes}
		}
	})
	m.step("read master", func(s *catalogState) { s.read = s.master })
	for i := range uint8(2) {
		m.step(fmt.Sprint("push to shard ", i), func(s *catalogState) { m.store(s, i, s.master) })
		m.event(fmt.Sprint("late push to shard ", i), func(s *catalogState) {
			m.store(s, i, s.read)
		})
		m.step(fmt.Sprint("repair shard ", i), func(s *catalogState) { m.repair(s, i) })
	}
	m.step("acknowledge", m.acknowledge)
	m.addOwnership()
	if c.loss {
		m.event("master loses writes", func(s *catalogState) {
			if !s.lost {
				s.lost, s.master, s.read, s.acked = true, catalog{}, catalog{}, 0
			}
		})
	}
	return &m.model
}

func (m *catalogModel) store(s *catalogState, shard uint8, c catalog) {
	if c.version > s.copies[shard].version || !m.has(olderIgnored) {
		s.copies[shard] = c
	}
}

func (m *catalogModel) conflicts(c, master catalog) bool {
	return c.version > master.version ||
		c.version == master.version && c != master && m.has(repairSeesContent)
}

func (m *catalogModel) repair(s *catalogState, shard uint8) {
	switch c := s.copies[shard]; {
	case !m.conflicts(c, s.read), !m.has(conflictIsRepaired):
	case !m.has(repairRaisesMaster):
		s.copies[shard] = s.read
	case m.conflicts(c, s.master): // The master's state machine compares again.
		s.master.version = c.version + 1
	}
}

// acknowledge replies as soon as the slot is counted. Other slots could only delay the reply.
func (m *catalogModel) acknowledge(s *catalogState) {
	c := s.copies[s.owner]
	current := c == s.master || c.version >= s.master.version && !m.has(ackSeesContent)
	serves := s.slot == slotServed || s.slot == slotSealed && !m.has(sealedNotCounted)
	skipped := s.slot == slotUnassigned || s.slot == slotAssigned && !m.has(assignmentBlocks)
	if current && serves || skipped {
		s.acked = s.master.content
	}
}

func (m *catalogModel) addOwnership() {
	move := func(s *catalogState, from, to uint8, carries rule, c catalog) {
		if s.slot == from {
			if s.slot = to; m.has(carries) {
				s.carried = c
			}
		}
	}
	if m.migration {
		m.event("seal", func(s *catalogState) {
			move(s, slotServed, slotSealed, batchCarriesCatalog, s.copies[s.owner])
		})
		m.event("abort migration", func(s *catalogState) {
			if s.slot == slotSealed {
				s.slot, s.carried = slotServed, catalog{}
			}
		})
	}
	if m.assignment {
		m.event("unassign", func(s *catalogState) { s.slot, s.carried = slotUnassigned, catalog{} })
		m.step("assign", func(s *catalogState) {
			move(s, slotUnassigned, slotAssigned, assignmentFetches, s.master)
		})
	}
	m.step("next owner serves", func(s *catalogState) {
		if s.slot == slotSealed || s.slot == slotAssigned {
			m.store(s, 1-s.owner, s.carried)
			s.owner, s.slot, s.carried = 1-s.owner, slotServed, catalog{}
		}
	})
}
