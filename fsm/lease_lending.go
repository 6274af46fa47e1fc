package fsm

import (
	"github.com/quorate/quorate/fsm/internal/lease"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/rdb"
	"github.com/quorate/quorate/internal/wire"
	"github.com/quorate/quorate/rules"
)

// This file handles leases (LEASE ACQUIRE), and the attached keys that are deleted with them, while
// a cross-shard transaction has locked them. Each has a "mark": a hidden key with the lease's token
// and deadline, or with the name of the lease to which the key is attached.
//
// The transaction runs in another shard (the "coordinating shard"), which returns the new values in
// a write-back. Marks stay with their own shard, which updates them then. Sending a mark with each
// key would work too, but would cost every transaction more.
//
//   - FENCE and LEASE INFO lock the lease for reading, and get a summary of its mark. A locked lease
//     can be renewed, but does not expire.
//   - A lease that is locked for writing cannot be renewed, so its deadline is extended afterwards.
//     As in an outage of the server, it loses at most a fifth of its TTL (OutageShare).
//   - An attached key is always locked as if for writing. It cannot be deleted while it is locked, so
//     it must not be readable after its lease has ended.
//   - The coordinating shard reports the keys that the transaction deleted and created again. Their
//     values do not show that they are no longer attached.

// summary returns the mark of a lease in a form that does not depend on this shard's clock or index.
func (l Leases) summary(k lease.Key) lease.Mark {
	mark := l.mark(k.DB, []byte(k.Name))
	if mark.Kind != lease.Held {
		return mark
	}
	mark.Kind, mark.Keys = lease.Summary, int64(l.index.AttachedTo(k, mark.Token))
	if r := l.index.Find(k.DB, []byte(k.Name)); r != nil && r.Running() {
		mark.Deadline = max(mark.Deadline-l.clock.now, 0)
	} else {
		mark.Deadline = mark.TTL
	}
	return mark
}

// transferable returns the summary that a transaction gets in place of a mark, as a serialized
// value. It returns nil if the key is not a mark. Marks are in the hidden metadata database
// (Aside).
func (l Leases) transferable(needed *NeededKey) []byte {
	if needed.DB != keyspace.Aside {
		return nil
	}
	k, ok := lease.ParseMarkName(needed.Key)
	if !ok {
		return nil
	}
	v := keyspace.NewRawString(l.summary(k).Append(nil))
	return rdb.AppendWholeDump(nil, &v)
}

// leaseOf returns the lease to which a key is attached, or false.
func (l Leases) leaseOf(k watchedKey) (watchedKey, bool) {
	if r := l.index.Find(k.db, []byte(k.key)); r != nil && r.Kind == lease.Attached && l.m.level.Has(rules.Leases) {
		return watchedKey{k.db, r.Lease}, true
	}
	return watchedKey{}, false
}

// hidesWhileLocked reports whether a key must be unreadable while a transaction has locked it.
func (l Leases) hidesWhileLocked(k watchedKey) bool {
	_, attached := l.leaseOf(k)
	return attached
}

// locked is called when a transaction has locked a key.
func (l Leases) locked(k *lockedKey) {
	if r := l.index.Find(k.db, []byte(k.key)); r != nil && r.Running() && k.writes {
		l.setDeadline(r, r.Deadline) // Sets r.Since to the start of the lock.
	}
}

// unlocked is called when a transaction has returned a key. A lease that is due expires at once, so
// that the next transaction cannot postpone it again, unless another shard or region decides that.
// It also requests a sweep for attached keys whose deletion the lock has delayed.
func (l Leases) unlocked(k *lockedKey) {
	r := l.index.Find(k.db, []byte(k.key))
	if r == nil {
		return
	}
	if l.sweep = true; !r.Running() || l.mark(k.db, []byte(k.key)) != r.Mark {
		return
	}
	// A write lock has prevented renewals, so give back its duration beyond the tolerated share.
	refund := int64(0)
	if k.writes {
		refund = max(l.clock.now-r.Since-r.TTL/OutageShare, 0)
	}
	if l.setDeadline(r, r.Deadline+refund); l.due(r) && l.decides(r.Key) {
		l.expire(r)
	}
}

// recreatedName names the note that lists the keys that a transaction deleted and created again. A
// note is metadata in a write-back (noteFor).
const recreatedName = "recreated"

// noteCreated records that the transaction has created a key. If a transferred key had a value, the
// transaction must have deleted it first. b may be nil.
func (b *runningTx) noteCreated(db int, key []byte) {
	if b == nil {
		return
	}
	if k := b.keys[watchedKey{db, string(key)}]; k != nil && k.Value != nil {
		b.recreated = append(b.recreated, k)
	}
}

// appendRecreated adds that note to the write-back of each participant that needs it.
func (b *runningTx) appendRecreated(back [][]HeldKey) {
	if len(b.recreated) == 0 {
		return
	}
	keys, seen := make([][]NeededKey, len(back)), map[*transferredKey]bool{}
	for _, k := range b.recreated {
		if !seen[k] {
			seen[k], keys[k.participant] = true, append(keys[k.participant], NeededKey{DB: k.DB, Key: k.Key})
		}
	}
	for i := range back {
		if len(keys[i]) > 0 {
			back[i] = append(back[i], noteFor(&b.loans[i], recreatedName, appendNeededKeys(nil, keys[i])))
		}
	}
}

// detachRecreated applies the note in a write-back.
func (l Leases) detachRecreated(changed []HeldKey) {
	for _, text := range notesIn(changed, recreatedName) {
		r := forwardReader{Reader: wire.Reader{Rest: text}}
		for _, k := range r.neededKeys() {
			l.created(k.DB, k.Key)
		}
	}
}
