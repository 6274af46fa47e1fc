package coordination

// This file moves items from outboxes to the stream. Most fetches are atomic. One slow fetch stands
// for a leader change on either side: it can be overtaken, lost, or answered by a deposed leader.

// cursor is the last item delivered from a shard.
type cursor struct {
	number   uint8
	checksum opSet
}

// stream is the content of the stream's slot.
type stream struct {
	epoch   uint8
	ops     opSet // The operations since the last reset.
	cursors [shards]cursor
}

func (st *stream) covers(v vector) bool {
	for i, number := range v {
		if st.cursors[i].number < number {
			return false
		}
	}
	return true
}

// fetch is a request and, once answered, its reply.
type fetch struct {
	source, epoch uint8
	from          cursor
	item          item
	mismatch      bool // The outbox does not continue from the cursor.
}

type slowFetch struct {
	fetch
	phase    uint8
	answered bool
}

func (m *captureModel) addDelivery() {
	forShards(m.step, "fetch from shard", func(s *captureState, i uint8) {
		f := s.request(i)
		m.answer(&s.shards[i], &f)
		m.deliver(s, &f)
	})
	if m.slowFetch {
		m.addSlowFetch()
	}
}

func (m *captureModel) addSlowFetch() {
	forShards(m.event, "send slow fetch to shard", func(s *captureState, i uint8) {
		if s.fetch.phase == notBegun {
			s.fetch = slowFetch{fetch: s.request(i), phase: underWay}
		}
	})
	answer := func(s *captureState, h *captureShard) {
		if s.fetch.phase == underWay && !s.fetch.answered {
			m.answer(h, &s.fetch.fetch)
			s.fetch.answered = true
		}
	}
	m.event("answer slow fetch", func(s *captureState) { answer(s, &s.shards[s.fetch.source]) })
	m.event("deposed leader answers", func(s *captureState) {
		answer(s, &captureShard{})
		if f := &s.fetch; f.mismatch && m.has(mismatchIsConfirmed) {
			*f = slowFetch{phase: finished}
		}
	})
	m.event("apply slow fetch", func(s *captureState) {
		if s.fetch.answered {
			m.deliver(s, &s.fetch.fetch)
			s.fetch = slowFetch{phase: finished}
		}
	})
}

func (s *captureState) request(source uint8) fetch {
	return fetch{source: source, epoch: s.stream.epoch, from: s.stream.cursors[source]}
}

func (h *captureShard) checksum(number uint8) (sum opSet) {
	for _, it := range h.items[:number] {
		sum |= it.op
	}
	return sum
}

// answer runs at the source. It drops the delivered items and returns the next one.
func (m *captureModel) answer(h *captureShard, f *fetch) {
	if f.epoch != h.epoch && m.has(fetchNamesEpoch) {
		return
	}
	n := f.from.number
	switch {
	case n < h.dropped:
		f.mismatch = m.has(gapResets)
	case n > h.last:
		f.mismatch = m.has(unreachedResets)
	case m.detectsLoss() && h.checksum(n) != f.from.checksum &&
		(n < h.last || m.has(sourceChecksCursor)):
		f.mismatch = true
	case n == h.last:
		h.dropped = n
	default:
		h.dropped, f.item = n, h.items[n]
		if !m.has(dropAfterCommit) {
			h.dropped++
		}
	}
}

func (m *captureModel) streamWritable(s *captureState) bool {
	return (s.served(streamSlot) || !m.has(sealPausesDelivery)) &&
		(!s.tx.locks(streamSlot) || !m.has(lockPausesDelivery))
}

// deliver applies a reply in the state machine of the stream's shard.
func (m *captureModel) deliver(s *captureState, f *fetch) {
	if !m.streamWritable(s) || f.epoch != s.stream.epoch && m.has(replyNamesEpoch) {
		return
	}
	at := &s.stream.cursors[f.source]
	current := *at == f.from
	switch {
	case f.mismatch && (current || !m.has(staleMismatchIgnored)):
		m.reportLoss(s)
	case f.item.op == 0, !current && m.has(duplicatesSkipped):
	case s.stream.covers(f.item.after) || !m.has(itemsAwaitVector):
		m.appendItem(s, f.item)
		*at = cursor{f.from.number + 1, f.from.checksum | f.item.op}
	default:
		for i, number := range f.item.after {
			if h := &s.shards[i]; h.epoch == f.epoch && number > h.last {
				m.reportLoss(s)
			}
		}
	}
}

func (m *captureModel) appendItem(s *captureState, it item) {
	m.require("C1", s.stream.ops&it.op == 0)
	for i, op := range s.ops {
		m.require("C2", s.lostWrites() || s.stream.ops&(1<<i) == 0 || op.follows&it.op == 0)
	}
	m.require("C3", it.keys == s.ops[it.op.index()].keys)
	s.stream.ops |= it.op
	s.reader.apply(it)
}
