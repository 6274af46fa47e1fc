package fsm

import (
	"slices"

	"github.com/quorate/quorate/fsm/internal/lease"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots/hashslot"
)

// A lease is a string key with a fencing token and a deadline; docs/leases.md states the
// guarantees. Keys that were written with FENCE ATTACH are "attached" to it, and are deleted when
// it ends. Two ways to store the token, the deadline and the attachments were considered:
//
//  1. A table in the machine. Snapshots, slot migration, rollback and regions would each need a new
//     format for it.
//  2. A mark for each lease and attached key in the hidden metadata database, in the key's slot. All
//     of those mechanisms already handle such keys.
//
// This file implements the second. The keyspace reports which marks have changed, by whatever path,
// and settle brings an index up to date after each operation. During an operation, only the marks
// are current.
//
// Invariants between operations:
//
//   - A shard expires leases and deletes attached keys only where it has authority: it serves the
//     slot, and its region writes the key. Elsewhere, its marks may be incomplete or outdated.
//   - Where it has authority, a key is attached to an ended lease only while a cross-shard
//     transaction has locked the key.
//   - A deadline is valid only in the shard that set it. A shard that gains authority over a lease
//     grants the full TTL (lease_clock.go).
//
// test/coordination checks a model of these rules.

// Leases is the machine's API for leases and their attached keys.
type Leases struct {
	m *Machine
	*leaseState
}

// Leases returns that API.
func (m *Machine) Leases() Leases { return Leases{m, &m.leases} }

// leaseState is what a machine keeps about leases, apart from their marks.
type leaseState struct {
	clock leaseClock // This is the only replicated field.
	index *lease.Index

	// These hold work for settle.
	stale     []string    // The names of marks that may differ from the index.
	written   []lease.Key // Attached keys that may have been deleted.
	sweep     bool        // Attached keys may have become deletable.
	authority authority   // As of the last settle.

	// These hold work for endEntry, which starts and stops the countdowns of leases.
	arrived   []*lease.Record // New leases.
	reviewAll bool            // The authority has changed.

	attaching *attachment // Set while FENCE ATTACH runs.
}

// authority holds everything on which Leases.decides depends. The machine replaces these values
// instead of changing them, so their pointers can be compared.
type authority struct {
	owned   *SlotSet
	region  *RegionState
	follows bool
	level   rules.Level
}

func (l Leases) currentAuthority() authority {
	return authority{l.m.owned, l.m.region.state, l.m.following != nil, l.m.level}
}

func (l Leases) init() {
	l.index = lease.NewIndex()
	l.m.ks.ObserveOwner(lease.MarkOwner, func(name []byte) {
		if l.m.scratch == nil {
			l.stale = append(l.stale, string(name))
		}
	})
}

// inUse reports whether there may be marks. It is the only cost of leases while there are none.
func (l *leaseState) inUse() bool { return l.index.Len() > 0 || len(l.stale) > 0 }

// Counts returns the numbers of leases and attached keys that the shard stores.
func (l Leases) Counts() (leases, attached int) {
	leases, attached, _ = l.index.Counts()
	return leases, attached
}

// writer returns which region writes a key.
func (l Leases) writer(key []byte) Writer {
	switch s := l.m.region.state; {
	case s.IsCopy():
		return OtherRegion
	case s.Merges():
		return s.Homes.writer(key)
	}
	return ThisRegion
}

// decides reports whether the shard has authority over a lease. If the key's pattern was changed so
// that all regions write it, nobody can renew the lease, and each region lets it expire.
func (l Leases) decides(k lease.Key) bool {
	m := l.m
	return m.level.Has(rules.Leases) && m.following == nil && l.writer([]byte(k.Name)) != OtherRegion &&
		m.serves(int(k.Slot()))
}

// markNameSize is the length up to which the name of a mark needs no allocation.
const markNameSize = 96

// mark returns the current mark of a key.
func (l Leases) mark(db int, key []byte) lease.Mark {
	var buf [markNameSize]byte
	slot := hashslot.Of(key)
	e := l.m.ks.DB(keyspace.Aside).Find(slot, lease.AppendMarkName(buf[:0], db, slot, key))
	if e == nil || e.Kind() != keyspace.KindString {
		return lease.Mark{}
	}
	return lease.ParseMark(e.Str(nil))
}

func markName(db int, key []byte) []byte { return lease.AppendMarkName(nil, db, hashslot.Of(key), key) }

func (l Leases) unmark(db int, key []byte) { hiddenKeys{l.m}.set(markName(db, key), nil) }

// maintains reports whether a change to a key must update its mark here. Keys that arrive from
// another shard or region bring their marks along.
func (l Leases) maintains(db int, key []byte) bool {
	m := l.m
	if db == keyspace.Aside || m.Transfer.bringing || m.streaming && m.following == nil || !m.level.Has(rules.Leases) {
		return false
	}
	// Another shard's key, which was transferred to the running cross-shard transaction, has a mark
	// here only if that was transferred too.
	if b := m.KeyLoans.step; b.has(db, key) {
		return b.has(keyspace.Aside, markName(db, key))
	}
	// The result of a cross-shard transaction that has locked the key can arrive after the region
	// has stopped writing it.
	return l.writer(key) != OtherRegion || m.KeyLoans.lentEntry(db, string(key))
}

// markToMaintain returns the mark of a key that is being changed, if maintains is true.
func (l Leases) markToMaintain(db int, key []byte) lease.Mark {
	if len(l.stale) == 0 && l.index.Find(db, key) == nil || !l.maintains(db, key) {
		return lease.Mark{}
	}
	return l.mark(db, key)
}

// changed is called for each change to a key while leases are in use. Any change ends a lease.
func (l Leases) changed(db int, key []byte) {
	l.attaching.note(db, key)
	switch mark := l.markToMaintain(db, key); {
	case mark.IsLease():
		l.unmark(db, key)
	case mark.Kind == lease.Attached && !l.m.KeyLoans.step.has(db, key):
		l.written = append(l.written, lease.Key{DB: db, Name: string(key)})
	}
}

// created is called for each new key. If the operation deleted an attached key of that name, the new
// one is not attached.
func (l Leases) created(db int, key []byte) {
	l.m.KeyLoans.step.noteCreated(db, key)
	if l.inUse() && l.markToMaintain(db, key).Kind != lease.None {
		l.unmark(db, key)
	}
}

// flushed removes the marks of a database that has been emptied, except in the slots that the shard
// is importing (incoming).
func (l Leases) flushed(db int, incoming *SlotSet) {
	for _, k := range l.keysIn(db) {
		if incoming == nil || !incoming.Has(k.Slot()) {
			l.unmark(db, []byte(k.Name))
		}
	}
}

// deleteIn removes all marks of a database, and deletes the marked keys that the shard serves.
// SWAPDB calls it, because marks cannot follow their keys to another database.
func (l Leases) deleteIn(db int) {
	for _, k := range l.keysIn(db) {
		if l.m.serves(int(k.Slot())) {
			l.delete(k, 'g', "del")
		} else {
			l.unmark(db, []byte(k.Name))
		}
	}
}

// keysIn returns the marked keys of a database, in order.
func (l Leases) keysIn(db int) (keys []lease.Key) {
	for r := range l.index.All() {
		if r.DB == db && l.m.level.Has(rules.Leases) {
			keys = append(keys, r.Key)
		}
	}
	slices.SortFunc(keys, lease.Compare)
	return keys
}

// delete deletes a marked key and its mark.
func (l Leases) delete(k lease.Key, class byte, event string) {
	m, key := l.m, []byte(k.Name)
	l.unmark(k.DB, key)
	if !m.ks.Delete(k.DB, k.Slot(), key) {
		return
	}
	client := m.client // CLIENT TRACKING NOLOOP must not hide a change that the client did not name.
	m.client = 0
	m.modified(k.DB, key)
	m.client = client
	if m.feed != nil {
		m.feed.add(k.DB, wordDel, key)
	}
	m.notify(class, event, k.DB, key)
}

func (l Leases) entry(k lease.Key) *keyspace.Entry {
	return l.m.ks.DB(k.DB).Find(k.Slot(), []byte(k.Name))
}

// settle completes an operation. It updates the index, and deletes the keys of leases that have ended.
func (l Leases) settle() {
	m := l.m
	if now := l.currentAuthority(); now != l.authority {
		l.authority, l.sweep, l.reviewAll = now, true, true
	}
	if len(l.stale)+len(l.written) == 0 && !l.sweep {
		return
	}
	if m.KeyLoans.step != nil || m.savepoint != nil || m.streaming || m.Transfer.bringing {
		return // The operation is not complete.
	}
	for _, k := range l.written {
		if e, key := l.entry(k), []byte(k.Name); e == nil {
			l.unmark(k.DB, key)
		} else if r := l.index.Find(k.DB, key); r != nil {
			l.index.SetVolatile(r, e.ExpireAt() != 0)
		}
	}
	l.written = nil
	if l.reindex(); l.sweep {
		for _, k := range l.index.Orphans(l.decides) {
			if !m.KeyLoans.lentEntry(k.DB, k.Name) {
				l.delete(k, 'g', "del")
			}
		}
		l.reindex()
	}
	l.sweep = false
}

// reindex copies the changed marks to the index.
func (l Leases) reindex() {
	l.m.ks.Settle()
	for _, name := range l.stale {
		k, ok := lease.ParseMarkName([]byte(name))
		if !ok {
			continue
		}
		key := []byte(k.Name)
		old, mark := l.index.Find(k.DB, key), l.mark(k.DB, key)
		if old == nil && mark.Kind == lease.None || old != nil && old.Mark == mark {
			continue
		}
		l.sweep = true
		// Redis replicas and append-only files get no marked keys, so they may gain or lose this
		// one.
		exports{l.m}.markChanged(watchedKey{k.DB, k.Name}, old != nil)
		if r := l.index.Set(k, mark); mark.IsLease() {
			l.arrived = append(l.arrived, r)
		} else if e := l.entry(k); r != nil && e != nil {
			l.index.SetVolatile(r, e.ExpireAt() != 0)
		}
	}
	l.stale = nil
}

// protects reports whether a key is exempt from eviction.
func (l Leases) protects(db int, key []byte) bool {
	return l.index.Find(db, key) != nil && l.m.level.Has(rules.Leases)
}

// protected returns how many of the keys that a policy covers are exempt from eviction.
func (l Leases) protected(p Policy) int {
	if _, _, volatile := l.index.Counts(); p.volatile() {
		return volatile
	}
	return l.index.Len()
}
