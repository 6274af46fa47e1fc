package coordination

import "fmt"

// This file migrates slots and removes shards. Copying keys before the seal records nothing, so a
// migration consists of the seal with the last batch, and the handover or an abort.

type slotMove struct{ slot, to uint8 }

type captureMove struct {
	done   uint8 // The number of completed moves.
	sealed uint8 // A bit for the sealed slot.
	stamp  stamp
	stream stream // The copy of a migrating stream.
}

func (s *captureState) served(slot uint8) bool { return s.move.sealed&(1<<slot) == 0 }

// slotsOf returns a bit for each slot that a shard serves.
func (s *captureState) slotsOf(shard uint8) (set uint8) {
	for slot, owner := range s.owners {
		if owner == shard {
			set |= 1 << slot
		}
	}
	return set &^ s.move.sealed
}

func (m *captureModel) addMigration() {
	if len(m.moves) == 0 {
		return
	}
	for i, mv := range m.moves {
		m.event(fmt.Sprint("seal slot ", mv.slot), func(s *captureState) {
			if int(s.move.done) == i {
				m.seal(s, mv)
			}
		})
	}
	m.event("abort migration", func(s *captureState) { s.move = captureMove{done: s.move.done} })
	m.step("hand over", m.handOver)
	forShards(m.event, "remove shard", m.remove)
}

func (m *captureModel) seal(s *captureState, mv slotMove) {
	if s.move.sealed != 0 || s.tx.locks(mv.slot) || s.shards[mv.to].removed {
		return
	}
	from := s.owners[mv.slot]
	s.move.sealed, s.move.stamp = 1<<mv.slot, s.shards[from].stamp
	if !m.has(vectorIsWhole) {
		s.move.stamp.known = vector{}
		s.move.stamp.known[from] = s.shards[from].last
	}
	if mv.slot == streamSlot {
		s.move.stream = s.stream
	}
}

func (m *captureModel) handOver(s *captureState) {
	if s.move.sealed == 0 {
		return
	}
	mv := m.moves[s.move.done]
	m.receive(&s.shards[mv.to], s.move.stamp, batchCarriesVector)
	if mv.slot == streamSlot {
		if s.stream = s.move.stream; !m.has(cursorsMigrate) {
			s.stream.cursors = [shards]cursor{}
		}
	}
	s.owners[mv.slot], s.move = mv.to, captureMove{done: s.move.done + 1}
}

func (m *captureModel) remove(s *captureState, shard uint8) {
	h := &s.shards[shard]
	if s.move.sealed != 0 || s.slotsOf(shard) != 0 ||
		s.tx.phase == finished && s.tx.coordinator == shard ||
		h.dropped < h.last && m.has(removalAwaitsOutbox) {
		return
	}
	*h = captureShard{removed: true, dropped: h.last, last: h.last}
	if !m.has(cursorOutlivesShard) {
		s.stream.cursors[shard] = cursor{}
	}
}
