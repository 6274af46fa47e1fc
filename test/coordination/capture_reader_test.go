package coordination

// This file models CHANGES HEAD and a reader that mirrors the captured keys. After a reset, the
// reader calls HEAD, scans the keys, and applies the entries that follow.

type reader struct {
	phase   uint8 // The phase of its HEAD call.
	covered uint8 // A bit for each slot whose shard has answered.
	awaited vector
	before  uint8 // The number of operations that were committed before the call.
	mirror  [2]opSet
}

func (s *captureState) rebuild() { s.reader = reader{phase: underWay, before: s.committed} }

func (r *reader) apply(it item) {
	for key := range r.mirror {
		if r.phase != underWay && it.keys&(1<<key) != 0 {
			r.mirror[key] = it.op
		}
	}
}

func (m *captureModel) addReader() {
	if m.head {
		m.event("call HEAD", func(s *captureState) {
			if s.reader.phase == notBegun {
				s.rebuild()
			}
		})
	}
	forShards(m.step, "HEAD asks shard", m.collect)
	m.step("HEAD replies, SCAN", m.finishHead)
}

func (m *captureModel) collect(s *captureState, shard uint8) {
	r, h, slots := &s.reader, &s.shards[shard], s.slotsOf(shard)
	if r.phase != underWay || slots&^r.covered == 0 {
		return
	}
	if h.epoch == s.stream.epoch {
		r.awaited.merge(h.known)
	} else if m.has(headNeedsEpoch) {
		return
	}
	if r.covered |= slots; !m.has(headCoversSlots) {
		for slot, owner := range m.owners {
			if owner == shard {
				r.covered |= 1 << slot // It trusts an old slot map.
			}
		}
	}
}

func (m *captureModel) finishHead(s *captureState) {
	r := &s.reader
	if r.covered != allSlots || !s.served(streamSlot) ||
		!s.stream.covers(r.awaited) && m.has(headAwaitsItems) {
		return
	}
	m.require("C5", s.lostWrites() || s.streamHas(r.before))
	if s.tx.phase == notBegun { // SCAN waits for key locks.
		*r = reader{phase: finished, mirror: s.values}
	}
}
