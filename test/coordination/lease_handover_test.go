package coordination

// This file passes authority over the lease's slot to another shard, by migration or by a planned
// change of the primary region. Both can happen any number of times.

func (m *leaseModel) addMigration() {
	m.event("begin migration", func(s *leaseState) {
		if s.copying {
			return
		}
		s.copying = true
		occupied := s.owner.keys[leaseKey]+s.owner.keys[dataKey] > 0
		for key, value := range s.owner.keys {
			s.unsent[key] = value != 0 && (occupied || m.has(emptySlotSendsToken))
		}
	})
	for key, name := range []string{"lease", "data", "lease mark", "data mark", "last token"} {
		m.step("copy "+name, func(s *leaseState) { m.send(s, key) })
	}
	m.step("seal", func(s *leaseState) {
		if s.copying && m.drained(s) {
			s.owner.authority = false
		}
	})
	m.event("abort migration", func(s *leaseState) {
		s.other, s.copying, s.unsent = leaseShard{}, false, [slotKeys]bool{}
		if !s.owner.authority {
			m.gainAuthority(s, unsealRestarts)
		}
	})
	m.step("hand over", func(s *leaseState) {
		if m.handOver(s) {
			s.other, s.copying, s.unsent = leaseShard{}, false, [slotKeys]bool{}
		}
	})
	m.step("target cleans up", m.cleanWithoutAuthority)
}

func (m *leaseModel) addRegions() {
	m.start.copying = true
	m.step("replicate", func(s *leaseState) {
		for key := range slotKeys {
			m.send(s, key)
		}
	})
	m.event("demote", func(s *leaseState) { s.owner.authority = false })
	m.step("promote", func(s *leaseState) { m.handOver(s) })
	m.step("secondary cleans up", m.cleanWithoutAuthority)
}

func (m *leaseModel) send(s *leaseState, key int) {
	if !s.unsent[key] {
		return
	}
	s.unsent[key] = false
	s.other.set(key, s.owner.keys[key])
	if key == leaseKey && !m.has(arrivalKeepsMarks) {
		s.other.set(leaseMark, 0)
	}
}

func (m *leaseModel) drained(s *leaseState) bool {
	return s.locks == [2]leaseLock{} || !m.has(handoverAwaitsLocks)
}

func (m *leaseModel) handOver(s *leaseState) bool {
	if s.owner.authority || s.unsent != [slotKeys]bool{} || !m.drained(s) {
		return false
	}
	s.owner, s.other = s.other, s.owner
	for i := range s.locks {
		s.locks[i] = leaseLock{mark: s.locks[i].mark} // The new owner knows of no lock.
	}
	m.gainAuthority(s, authorityRestarts)
	return true
}

func (m *leaseModel) gainAuthority(s *leaseState, restart rule) {
	s.owner.authority = true
	s.owner.due = s.owner.due && !m.has(restart)
	m.finish(s, authoritySweeps)
}

// cleanWithoutAuthority does nothing unless a rule is removed.
func (m *leaseModel) cleanWithoutAuthority(s *leaseState) {
	h := &s.other
	if !m.has(expiryNeedsAuthority) && h.due {
		m.require("L3", h.keys[leaseMark] != s.spec.token || s.spec.holder != renewed)
		h.set(leaseKey, 0)
		h.set(leaseMark, 0)
	}
	if !m.has(sweepNeedsAuthority) && m.hasOrphan(h) {
		h.set(dataKey, 0)
		h.set(dataMark, 0)
	}
}
