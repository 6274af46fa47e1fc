package migration

// Slots migrate between shards in steps, each of which copies the keys of some slots and then hands
// those slots over (step.go). This file chooses how many slots a step takes.
//
// A node with replicas of both shards has a step's keys twice, until the source has deleted them. The
// steps of all its source shards therefore share a budget of bytes. Within that, larger steps are
// better, because each handover delays clients.
//
// Retrying with half the slots after an OOM error would need no estimate, but clients would get that
// error too, and a cache would evict keys instead.

import (
	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/knob"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
)

// These limit a step, unless it has only one slot.
const (
	partSlots = 2048
	// A step has 1/partShare of the shard's keys, within these bounds.
	partShare, partKeys, mostPartKeys = 48, 50_000, 250_000
)

// stepBudget returns how many bytes all concurrent steps on a node may copy. used is the node's
// memory usage, and limit is maxmemory, or zero if there is none.
func stepBudget(used, limit int64) int64 {
	const dataShare, negligible, limitShare = 16, 4 << 20, 128
	budget := max(used/dataShare, negligible)
	if limit > 0 { // A full node must still make progress, for example to move keys to other nodes.
		budget = min(budget, max((limit-used)/2, limit/limitShare))
	}
	return budget
}

// stepBytes returns the part of this node's budget for one source shard.
func (mvs *Moves) stepBytes(m *slots.Map, source *store.Group) int64 {
	var used, sources int64
	for id, g := range mvs.n.Groups() {
		if used += g.Eviction.UsedMemory(); mvs.toMove(m, id) {
			sources++
		}
	}
	return stepBudget(used, source.Eviction.MaxMemory()) / max(sources, 1)
}

// nextPart returns the slots for a shard's next step of a migration, or nil.
func nextPart(m *slots.Map, g *store.Group, mv *slots.Move, bytes int64) []slots.Range {
	p := stepPlan{bytes: bytes}
	for _, r := range mv.Slots {
		for s := r.First; s <= r.Last && len(p.candidates) < partSlots; s++ {
			if m.Slots[s] == g.ID() {
				p.candidates = append(p.candidates, s)
			}
		}
	}
	for more := len(p.candidates) > 0; more; {
		more = false
		g.View(func(mm *fsm.Machine) { more = p.extend(mm) })
	}
	return p.chosen
}

// A stepPlan chooses the slots of a step.
type stepPlan struct {
	candidates []int
	chosen     []slots.Range
	keys       int   // In the chosen slots.
	bytes      int64 // What is left of the budget.
}

// extend adds slots to the plan, and reports whether more may fit. It blocks the shard's writes, so
// it returns after about keysAtOnce keys. The first slot is always chosen, whatever its size.
func (p *stepPlan) extend(m *fsm.Machine) (more bool) {
	const keysAtOnce = 8192
	ks := m.Keyspace()
	mostKeys := knob.MigrationKeys.Of(min(max(ks.Len()/partShare, partKeys), mostPartKeys))
	withIndexes := float64(m.Used()-fsm.StartupMemory) / float64(max(ks.Used(), 1))
	for end := p.keys + keysAtOnce; p.keys < end && len(p.candidates) > 0; p.candidates = p.candidates[1:] {
		s, last := p.candidates[0], len(p.chosen)-1
		if p.keys += ks.HeldInSlot(uint16(s)); p.keys <= mostKeys {
			p.bytes -= int64(withIndexes * float64(ks.UsedInSlot(uint16(s))))
		}
		switch {
		case last >= 0 && (p.keys > mostKeys || p.bytes < 0):
			return false
		case last >= 0 && p.chosen[last].Last == s-1:
			p.chosen[last].Last = s
		default:
			p.chosen = append(p.chosen, slots.Range{First: s, Last: s})
		}
	}
	return len(p.candidates) > 0
}
