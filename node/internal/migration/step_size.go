package migration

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

// stepBudget returns the bytes of all concurrent steps on a node. A limit of zero means none.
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
func nextPart(m *slots.Map, g *store.Group, mv *slots.Move, bytes int64) (part []slots.Range) {
	count, group := 0, g.ID()
	g.View(func(mm *fsm.Machine) {
		ks := mm.Keyspace()
		keys := knob.MigrationKeys.Of(min(max(ks.Len()/partShare, partKeys), mostPartKeys))
		withIndexes := float64(mm.Used()-fsm.StartupMemory) / float64(max(ks.Used(), 1))
		for _, r := range mv.Slots {
			for s := r.First; s <= r.Last; s++ {
				if m.Slots[s] != group {
					continue
				}
				keys -= ks.HeldInSlot(uint16(s))
				bytes -= int64(withIndexes * float64(ks.EstimateSlot(uint16(s))))
				if count == partSlots || count > 0 && (keys < 0 || bytes < 0) {
					return
				}
				count++
				if last := len(part) - 1; last >= 0 && part[last].Last == s-1 {
					part[last].Last = s
				} else {
					part = append(part, slots.Range{First: s, Last: s})
				}
			}
		}
	})
	return part
}
