package coordination

// This file begins new epochs. An epoch spreads from the catalog to one shard at a time.

type epochCause uint8

const (
	noEpoch       epochCause = iota
	catalogChange            // The catalog begins an epoch although no shard has lost anything.
	detectedLoss             // A shard loses log entries, and only delivery can notice.
	announcedLoss            // A shard loses log entries and knows that it may have.
	regionChange             // Another region becomes the primary region.
)

// logLoss is the state to which the losing shard will return.
type logLoss struct {
	phase  uint8
	shard  captureShard
	values [2]opSet
	stream stream
}

func (s *captureState) lostWrites() bool { return s.loss.phase == finished }

// detectsLoss reports whether checksums and mismatches are in use. They are off if losses are
// announced, to show that they are then unnecessary.
func (m *captureModel) detectsLoss() bool {
	return m.epochCause != announcedLoss || !m.has(lossIsAnnounced)
}

func (m *captureModel) reportLoss(s *captureState) {
	if m.detectsLoss() && s.catalog == s.stream.epoch {
		m.require("C7", s.lostWrites())
		s.catalog++
	}
}

// adopt restarts the outbox and the vector if the epoch is newer.
func (h *captureShard) adopt(epoch uint8) {
	if epoch > h.epoch {
		*h = captureShard{stamp: stamp{epoch: epoch}}
	}
}

// receive applies the stamp of a message, which has a vector if carries is in force.
func (m *captureModel) receive(h *captureShard, st stamp, carries rule) {
	if m.has(messagesSpreadEpoch) {
		h.adopt(st.epoch)
	}
	if m.has(carries) && (st.epoch == h.epoch || !m.has(oldVectorsIgnored)) {
		h.known.merge(st.known)
	}
}

func (m *captureModel) addEpochs() {
	switch m.epochCause {
	case noEpoch:
		return
	case catalogChange:
		m.event("begin epoch", func(s *captureState) { s.catalog = 1 })
	case detectedLoss, announcedLoss:
		m.event("last sync", m.sync)
		m.event("lose entries", m.lose)
	case regionChange:
		m.event("change primary region", m.changeRegion)
	}
	forShards(m.step, "catalog reaches shard", func(s *captureState, i uint8) {
		s.shards[i].adopt(s.catalog)
	})
	m.step("write reset", func(s *captureState) {
		epoch := s.shards[s.owners[streamSlot]].epoch
		if epoch > s.stream.epoch && m.streamWritable(s) {
			s.stream = stream{epoch: epoch}
			s.rebuild()
		}
	})
}

func (m *captureModel) sync(s *captureState) {
	if s.loss.phase == notBegun && s.tx.phase == notBegun {
		s.loss = logLoss{phase: underWay, shard: s.shards[m.loser]}
		m.copyLoserSlots(&s.loss.values, &s.loss.stream, s.values, s.stream)
	}
}

func (m *captureModel) lose(s *captureState) {
	if s.loss.phase != underWay || s.tx.phase != notBegun {
		return
	}
	before := s.stream
	m.copyLoserSlots(&s.values, &s.stream, s.loss.values, s.loss.stream)
	s.shards[m.loser], s.loss = s.loss.shard, logLoss{phase: finished}
	if s.stream != before {
		s.rebuild() // By C6, XREAD from an ID that the stream never had returns a reset.
	}
	if !m.detectsLoss() {
		s.catalog++
	}
}

func (m *captureModel) copyLoserSlots(toValues *[2]opSet, to *stream, values [2]opSet, st stream) {
	for key, value := range values {
		if m.owners[key] == m.loser {
			toValues[key] = value
		}
	}
	if m.owners[streamSlot] == m.loser {
		*to = st
	}
}

// changeRegion replaces all shards by those of a region that has every key, including the stream
// and its cursors. Outboxes and vectors belong to no slot, so they stay behind.
func (m *captureModel) changeRegion(s *captureState) {
	if s.catalog != 0 || s.tx.phase != notBegun {
		return
	}
	s.catalog, s.shards = 1, [shards]captureShard{}
	if m.has(promotionIsEpoch) {
		for i := range s.shards {
			s.shards[i].adopt(1)
		}
	}
}
