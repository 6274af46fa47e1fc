package fsm

import (
	"github.com/quorate/quorate/fsm/converge"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/rules"
)

// This file deletes expired keys and hash fields.
//
// A write that looks up a key first deletes it, or its fields, if they have expired, so write
// handlers never see expired data. Each entry also deletes a limited number of expired keys and
// fields that no command touches. Reads change nothing. They see a hash through call.LiveHash,
// which skips expired fields.
//
// Commands from a server that this one replicates (REPLICAOF), another region or a slot migration
// are an exception, because their sender decides what has expired (callHost.KeepsExpired).
//
// The command feed (Machine.feed), if there is one, collects the deletions as commands for Redis
// replicas and append-only files.

// expireFields deletes up to most expired fields of a hash, and the key if no field remains. It
// returns the number of deleted fields.
func (m *Machine) expireFields(db int, slot uint16, e *keyspace.Entry, most int) (n int) {
	key, h := []byte(e.Key()), e.Hash()
	records := Region{m}
	// If another region may have renewed the fields, record them with their values instead of as
	// deletions, so that a renewal can bring them back (region_expiry.go).
	hides := records.renewableElsewhere(db, key)
	if hides {
		defer records.suppressMutations()()
	}
	if most >= h.Len() && (m.feed == nil || m.runs.Has(rules.HashExpiresWhole)) && e.Hash().AllDue(m.now) {
		n = h.Len() // There may be millions, so the hash is deleted as a whole.
		if hides {
			h.EachTimed(func(field, value []byte, at int64) bool {
				records.record(db, key, converge.FieldLapse(at, field, value))
				return true
			})
		}
		m.ks.Delete(db, slot, key)
		m.modified(db, key)
		m.changed-- // See expire.
		m.Stats.ExpiredFields.Add(int64(n))
		if m.feed != nil {
			m.feed.add(db, []byte("DEL"), key)
		}
		m.notify('h', "hexpired", db, key)
		m.notify('g', "del", db, key)
		return n
	}
	m.ks.Modify(db, slot, e)
	effect := [][]byte{[]byte("HDEL"), key}
	for ; n < most; n++ {
		field, due := h.NextExpired(m.now)
		if !due {
			break
		}
		if m.feed != nil {
			effect = append(effect, append([]byte(nil), field...))
		}
		if hides {
			records.recordFieldExpiry(db, key, h, field)
		}
		h.Delete(field)
	}
	m.modified(db, key)
	m.changed-- // See expire.
	m.Stats.ExpiredFields.Add(int64(n))
	if m.feed != nil {
		m.feed.add(db, effect...)
	}
	m.notify('h', "hexpired", db, key)
	if h.Len() == 0 {
		m.ks.Delete(db, slot, key)
		m.notify('g', "del", db, key)
	}
	return n
}

// expireDue deletes expired keys, earliest first, and then expired hash fields, up to a total of
// budget.
func (m *Machine) expireDue(budget int) {
	// Keys that may not expire here now, such as those of another shard's slots, are "parked":
	// moved out of the way in the expiry index. That must not use the budget, because replicas
	// would diverge: one that was restored from a snapshot has nothing parked yet.
	foreign := func(slot uint16) bool { return m.runs.Has(rules.OwnerExpires) && !m.serves(int(slot)) }
	for budget > 0 && !m.Captures().halfSpent() {
		db, slot, key, ok := m.ks.NextExpired(m.now)
		if !ok {
			break
		}
		if foreign(slot) {
			m.ks.ParkExpired()
			continue
		}
		m.expire(db, slot, key)
		m.endStep()
		budget--
	}
	for budget > 0 && !m.Captures().halfSpent() {
		at, db, slot, key, ok := m.ks.NextTimed()
		if !ok || at > m.now {
			return
		}
		// A hash that a cross-shard transaction has locked may have to keep its fields until it is
		// unlocked.
		if foreign(slot) || m.Captures().defersFieldExpiry(db, key) {
			m.ks.ParkTimed()
			continue
		}
		e, most := m.ks.DB(db).Find(slot, key), budget
		if m.runs.Has(rules.HashExpiresWhole) && e.Hash().AllDue(m.now) {
			most = e.Hash().Len()
		}
		if n := m.expireFields(db, slot, e, most); most > budget {
			budget-- // A hash that is deleted as a whole counts as one key.
		} else {
			budget -= n
		}
		m.ks.Settle()
		m.endStep()
	}
}

// expire deletes a key that has expired.
func (m *Machine) expire(db int, slot uint16, key []byte) {
	// If several regions write, replicate this as an expiry instead of an ordinary deletion,
	// because another region may have renewed the key.
	if m.region.state.Merges() {
		Region{m}.recordExpiry(db, key)
		defer Region{m}.suppressMutations()()
	}
	m.Captures().removing('x', db, key)
	m.ks.Delete(db, slot, key)
	if db == keyspace.Aside { // Hidden metadata raises no events and is not in the feed.
		m.mix(key)
		Region{m}.noteAside(key)
		return
	}
	m.modified(db, key)
	m.changed-- // As in Redis, expiry does not count as an unsaved change.
	m.Stats.Expired.Add(1)
	if m.feed != nil {
		m.feed.add(db, []byte("DEL"), key)
	}
	m.notify('x', "expired", db, key)
}
