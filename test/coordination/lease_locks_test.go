package coordination

// This file adds cross-shard transactions in which the lease's shard is a participant. Any number
// of transactions share a lock, and each commits when it runs at the coordinator. A write-back
// without changes also stands for an abort.

const (
	unlocked = iota
	readLock
	writeLock
)

// lockModes has a mode for leaseKey and one for dataKey.
type lockModes [2]uint8

// leaseLock is a key lock together with the coordinator's version of its keys.
type leaseLock struct {
	modes   lockModes
	mark    uint8 // The lease's mark, transferred for FENCE.
	changed [2]bool
	values  [2]uint8
	deleted bool // The data key was deleted at some point.
}

func (s *leaseState) lock(key int) uint8 {
	return max(s.locks[0].modes[key], s.locks[1].modes[key])
}

func (m *leaseModel) addTransactions() {
	m.addLock("read-lock lease", 0, lockModes{leaseKey: readLock})
	m.addLock("write-lock lease", 0, lockModes{leaseKey: writeLock})
	m.addLock("read-lock lease, write-lock data", 0, lockModes{readLock, writeLock})
	m.addLock("write-lock both", 0, lockModes{writeLock, writeLock})
	m.addLock("read-lock data", 1, lockModes{dataKey: readLock})
	m.addLock("write-lock data", 1, lockModes{dataKey: writeLock})
	m.event("coordinator runs FENCE", func(s *leaseState) {
		m.require("L1", s.locks[0].mark == 0 || s.locks[0].mark == s.spec.token)
	})
	for value, name := range []string{"coordinator runs DEL", "coordinator runs SET"} {
		m.event(name+" lease", func(s *leaseState) { m.changeLockedLease(s, uint8(value)) })
		m.event(name+" data", func(s *leaseState) { s.changeLockedData(uint8(value)) })
	}
	m.step("unlock lease", func(s *leaseState) { m.writeBack(s, &s.locks[0]) })
	m.step("unlock data", func(s *leaseState) { m.writeBack(s, &s.locks[1]) })
}

// addLock adds a lock request. As in the server, even two read locks exclude each other.
func (m *leaseModel) addLock(name string, index int, modes lockModes) {
	m.event(name, func(s *leaseState) {
		for key, mode := range modes {
			if !s.owner.authority || mode != unlocked && s.lock(key) != unlocked {
				return
			}
		}
		l := leaseLock{modes: modes}
		if modes[leaseKey] != unlocked {
			l.mark = s.owner.keys[leaseMark]
		}
		if modes[leaseKey] == readLock && !m.has(fenceLocks) {
			l.modes[leaseKey] = unlocked
		}
		s.locks[index] = l
	})
}

func (m *leaseModel) changeLockedLease(s *leaseState, value uint8) {
	l := &s.locks[0]
	if l.modes[leaseKey] != writeLock {
		return
	}
	l.changed[leaseKey], l.values[leaseKey] = true, value
	if m.has(changeDropsSentMark) {
		l.mark = 0
	}
	s.spec.ending = max(s.spec.ending, s.spec.token)
	s.spec.end()
}

func (s *leaseState) changeLockedData(value uint8) {
	for i := range s.locks {
		if l := &s.locks[i]; l.modes[dataKey] == writeLock {
			l.changed[dataKey], l.values[dataKey] = true, value
			l.deleted = l.deleted || value == 0
			s.spec.write(value)
		}
	}
}

func (m *leaseModel) writeBack(s *leaseState, l *leaseLock) {
	if *l == (leaseLock{}) {
		return
	}
	marks := s.owner.authority || m.has(demotedUpdatesMarks)
	if l.changed[leaseKey] {
		m.put(s, leaseKey, l.values[leaseKey])
		if marks && m.has(writeBackEndsLease) {
			m.put(s, leaseMark, 0)
		}
		s.spec.ending = 0
	}
	if l.changed[dataKey] {
		m.put(s, dataKey, l.values[dataKey])
		if marks && (l.values[dataKey] == 0 || l.deleted && m.has(recreatedDetaches)) {
			m.put(s, dataMark, 0)
		}
	}
	*l = leaseLock{}
	m.expire(s)
	m.finish(s, sweepAfterUnlock)
}
