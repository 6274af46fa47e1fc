package coordination

// This file models one slot with a lease key and a data key that can be attached to it. Clients
// send any number of commands, and the slot is compared with a specification after each. Log time
// stands still, which is the worst case for tokens.

// The keys of the slot. A visible key is 1 if it exists. A hidden key holds a token, or 0.
const (
	leaseKey = iota
	dataKey
	leaseMark
	dataMark
	lastToken
	slotKeys
)

// leaseShard is one shard's version of the slot.
type leaseShard struct {
	keys      [slotKeys]uint8
	due       bool // The deadline has passed.
	authority bool // The shard serves the slot, and its region writes it.
}

// What the holder has done during the last ttl.
const (
	renewed  = iota // It has sent a successful ACQUIRE or RENEW.
	retrying        // It has kept sending RENEW without success.
	silent
)

// leaseSpec is what clients may expect. The protocol never reads it.
type leaseSpec struct {
	token, issued uint8 // The valid token or 0, and the highest token so far.
	ending        uint8 // The token of a lease whose end has not been written back yet.
	holder        uint8
	data, owner   uint8 // The data key, and the token to which it is attached.
}

func (p *leaseSpec) end() { p.token, p.holder = 0, renewed }

func (p *leaseSpec) orphaned() bool {
	return p.owner != 0 && p.owner != p.token && p.owner != p.ending
}

func (p *leaseSpec) write(value uint8) {
	if p.data = value; value == 0 {
		p.owner = 0
	}
}

type leaseState struct {
	owner   leaseShard // The shard that has authority, or had it last.
	other   leaseShard // The migration's target, or the shard in the secondary region.
	copying bool
	unsent  [slotKeys]bool
	locks   [2]leaseLock
	spec    leaseSpec
}

type leaseCase struct {
	locks, migration, regions bool
	oneToken                  bool // The lease is acquired once instead of twice.
}

type leaseModel struct {
	model[leaseState]
	leaseCase
}

func (c leaseCase) build(r rules) *model[leaseState] {
	m := &leaseModel{leaseCase: c}
	m.rules, m.invariant = r, m.checkReads
	m.start.owner.authority = true
	m.addCommands()
	m.addTime()
	if c.locks {
		m.addTransactions()
	}
	if c.migration {
		m.addMigration()
	}
	if c.regions {
		m.addRegions()
	}
	return &m.model
}

// checkReads compares what GET, LEASE INFO and a local FENCE would see with the specification.
func (m *leaseModel) checkReads(s *leaseState) {
	if !s.owner.authority {
		return
	}
	keys := s.owner.keys
	if s.lock(leaseKey) != writeLock {
		m.require("L1", keys[leaseMark] == s.spec.token)
		m.require("L1", s.spec.token == 0 || keys[leaseKey] == 1)
	}
	hidden := keys[dataMark] != 0 && m.has(lockHidesAttached)
	if mode := s.lock(dataKey); mode == unlocked || mode == readLock && !hidden {
		m.require("L6", keys[dataKey] == s.spec.data && !s.spec.orphaned())
	}
}

// command adds an operation that needs the given locks to be free.
func (m *leaseModel) command(name string, uses lockModes, run func(*leaseState)) {
	m.event(name, func(s *leaseState) {
		for key, mode := range uses {
			if held := s.lock(key); min(mode, held) != unlocked && max(mode, held) == writeLock {
				return
			}
		}
		if s.owner.authority {
			run(s)
			m.finish(s, sweepAfterOperation)
		}
	})
}

func (m *leaseModel) addCommands() {
	m.command("ACQUIRE", lockModes{leaseKey: writeLock}, m.acquire)
	m.event("RENEW", m.renew)
	for value, name := range []string{"DEL", "SET"} { // RELEASE has the effect of DEL.
		m.command(name+" lease", lockModes{leaseKey: writeLock}, func(s *leaseState) {
			m.put(s, leaseKey, uint8(value))
			if m.has(changeEndsLease) {
				m.put(s, leaseMark, 0)
			}
			s.spec.end()
		})
		m.command(name+" data", lockModes{dataKey: writeLock}, func(s *leaseState) {
			m.put(s, dataKey, uint8(value))
			if value == 0 && m.has(deleteDetaches) {
				m.put(s, dataMark, 0)
			}
			s.spec.write(uint8(value))
		})
	}
	m.command("ATTACH", lockModes{readLock, writeLock}, func(s *leaseState) {
		if token := s.owner.keys[leaseMark]; token != 0 {
			m.put(s, dataKey, 1)
			m.put(s, dataMark, token)
			s.spec.data, s.spec.owner = 1, token
		}
	})
	m.command("FLUSHALL", lockModes{writeLock, writeLock}, func(s *leaseState) {
		for key := range slotKeys {
			if key != lastToken || !m.has(flushKeepsToken) {
				m.put(s, key, 0)
			}
		}
		s.spec = leaseSpec{issued: s.spec.issued}
	})
}

func (m *leaseModel) acquire(s *leaseState) {
	if s.owner.keys[leaseKey] != 0 || s.spec.issued == 2 || s.spec.issued == 1 && m.oneToken {
		return
	}
	token := s.owner.keys[lastToken] + 1
	m.require("L2", token > s.spec.issued)
	m.put(s, leaseKey, 1)
	m.put(s, leaseMark, token)
	m.put(s, lastToken, token)
	s.spec.token, s.spec.issued, s.spec.holder = token, token, renewed
}

func (m *leaseModel) renew(s *leaseState) {
	token, mode := s.owner.keys[leaseMark], s.lock(leaseKey)
	switch {
	case !s.owner.authority, token == 0, mode == readLock && !m.has(renewPassesReadLock):
	case mode == writeLock && m.has(renewAwaitsWriter):
		s.owner.due = s.owner.due && !m.has(blockedRenewExtends)
	default:
		m.require("L1", token == s.spec.token)
		s.owner.due, s.spec.holder = false, renewed
	}
}

// addTime lets time pass in units of one ttl. clock_test.go models how a shard measures it.
func (m *leaseModel) addTime() {
	pass := func(s *leaseState, holder uint8) {
		s.owner.due, s.other.due = s.owner.keys[leaseMark] != 0, s.other.keys[leaseMark] != 0
		if s.spec.token != 0 {
			s.spec.holder = max(s.spec.holder, holder)
		}
	}
	m.event("ttl passes", func(s *leaseState) { pass(s, silent) })
	m.event("ttl passes while the holder sends RENEW", func(s *leaseState) {
		pass(s, retrying)
		m.renew(s)
	})
	m.step("expire", func(s *leaseState) {
		if m.expire(s) {
			m.finish(s, sweepAfterOperation)
		}
	})
}

func (m *leaseModel) expire(s *leaseState) bool {
	if !s.owner.due || !s.owner.authority && m.has(expiryNeedsAuthority) ||
		s.lock(leaseKey) != unlocked && m.has(lockDelaysExpiry) {
		return false
	}
	m.require("L3", s.spec.holder != renewed)
	m.require("L5", s.spec.holder != retrying)
	m.put(s, leaseKey, 0)
	m.put(s, leaseMark, 0)
	s.spec.end()
	return true
}

// finish ends an operation, unlock or gain of authority. It deletes an orphan if sweep is in force.
func (m *leaseModel) finish(s *leaseState, sweep rule) {
	free := s.lock(dataKey) == unlocked
	if free && s.spec.orphaned() {
		s.spec.write(0)
	}
	allowed := s.owner.authority || !m.has(sweepNeedsAuthority)
	if m.has(sweep) && allowed && (free || !m.has(sweepSkipsLocked)) && m.hasOrphan(&s.owner) {
		m.put(s, dataKey, 0)
		m.put(s, dataMark, 0)
	}
}

func (m *leaseModel) hasOrphan(h *leaseShard) bool {
	owner, token := h.keys[dataMark], h.keys[leaseMark]
	return owner != 0 && (token == 0 || token != owner && m.has(sweepComparesTokens))
}

// put changes a key at the owner, and schedules it for copying.
func (m *leaseModel) put(s *leaseState, key int, value uint8) {
	if s.owner.keys[key] == value {
		return
	}
	s.owner.set(key, value)
	if s.copying && (key < leaseMark || m.has(marksAreResent)) {
		s.unsent[key] = true
	}
}

func (h *leaseShard) set(key int, value uint8) {
	if h.keys[key] = value; key == leaseMark {
		h.due = false
	}
}
