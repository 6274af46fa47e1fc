package coordination

import "fmt"

// This file adds cross-shard transactions, one at a time. A transaction either changes both keys,
// or locks the stream and writes it back, as one with XACK does.

type captureTx struct {
	phase             uint8 // underWay: locked; finished: committed but not written back.
	slot, coordinator uint8
	value             opSet
	stamp             stamp
}

func (tx *captureTx) locks(slot uint8) bool { return tx.phase != notBegun && tx.slot == slot }

func (m *captureModel) addTransactions() {
	if m.transactions {
		for key := range uint8(2) {
			m.event(fmt.Sprint("lock key ", key), func(s *captureState) { m.lock(s, key) })
		}
		m.step("run transaction", m.execute)
		m.step("write back", m.writeBack)
	}
	if m.streamLock {
		m.event("lock stream", func(s *captureState) {
			if s.tx.phase == notBegun && s.served(streamSlot) {
				s.tx = captureTx{phase: finished, slot: streamSlot, value: s.stream.ops}
			}
		})
		m.step("write back stream", func(s *captureState) {
			if s.tx.locks(streamSlot) {
				s.stream.ops, s.tx = s.tx.value, captureTx{}
			}
		})
	}
}

func (m *captureModel) lock(s *captureState, key uint8) {
	participant, coordinator := s.owners[key], s.owners[1-key]
	if s.tx.phase == notBegun && s.committed < m.ops && s.served(key) &&
		participant != coordinator {
		s.tx = captureTx{underWay, key, coordinator, s.values[key], s.shards[participant].stamp}
	}
}

func (m *captureModel) execute(s *captureState) {
	tx := &s.tx
	if tx.phase != underWay {
		return
	}
	own, h := 1-tx.slot, &s.shards[tx.coordinator]
	serves := s.slotsOf(tx.coordinator)&(1<<own) != 0
	if s.committed == m.ops || h.removed || !serves && m.has(coordinatorServes) {
		*tx = captureTx{}
		return
	}
	m.receive(h, tx.stamp, lockCarriesVector)
	keys := uint8(1) << tx.slot
	if serves {
		keys = bothKeys
		tx.value = s.commit(tx.coordinator, keys, tx.value|s.values[own])
		s.values[own] = tx.value
	} else {
		tx.value = s.commit(tx.coordinator, keys, tx.value)
	}
	if !m.has(coordinatorRecordsAll) {
		keys = 1 << own
	}
	s.record(tx.coordinator, tx.value, keys)
	tx.phase, tx.stamp = finished, h.stamp
}

func (m *captureModel) writeBack(s *captureState) {
	tx := s.tx
	if tx.phase != finished || tx.slot == streamSlot {
		return
	}
	participant := s.owners[tx.slot]
	m.receive(&s.shards[participant], tx.stamp, writeBackCarriesVector)
	if !m.has(writeBackIsSilent) || !m.has(coordinatorRecordsAll) {
		s.record(participant, tx.value, 1<<tx.slot)
	}
	s.values[tx.slot], s.tx = tx.value, captureTx{}
}
