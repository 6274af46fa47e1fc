package fsm

import (
	"slices"
	"strconv"

	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots/hashslot"
)

// KeyLoans is a shard's state for cross-shard transactions (cross_shard.go). The participants of
// such a transaction lock their keys and transfer the values to a coordinating shard, which runs
// the commands and returns the new values in write-backs.
//
// This file has the participant's side, and lending_coordinator.go has the other. In names, to
// "lend" a key is to lock and transfer it, and a "loan" is a lock set. The log has the internal
// commands #lend, #part and #back for these steps; lending_steps.go gives their formats.
//
// To avoid copying a large value, a participant may send only a part of it, or nothing (Offer). The
// write-back then has commands for the participant to run, instead of a new value. Such commands,
// and all other metadata in either direction, travel as "notes": extra hidden keys in the list of
// transferred keys (noteFor).
//
// A locked key stays in the keyspace with its old value. The proposer delays conflicting commands
// (store/participant_queue.go). The key's expiry moves into its lock, so that it neither expires nor
// counts as volatile, and ordinary lookups need not check for locks.
type KeyLoans struct {
	m *Machine

	locks   []*lockSet // In log order.
	locked  map[watchedKey]*lockedKey
	all     *lockSet // The set that locks all keys, or nil.
	there   int      // The number of locked client keys that exist.
	newWork bool     // See TakeMade.

	returning *lockSet // The set whose write-back is running commands, or nil.

	staged []*stagedValue    // Large values that arrive in parts; see lending_large.go.
	loaded []*keyspace.Value // Large values from a snapshot, until parseStaged assigns them.

	coordinatorState
}

// lockSet holds the keys that one entry has locked for a transaction.
type lockSet struct {
	tx     Across
	number uint64 // The lock number, which is the index of that entry.
	keys   []*lockedKey
	hides  bool   // Some of the keys are unreadable; see lockedKey.hidden.
	parts  []byte // The received parts of a write-back that spans several entries.
}

// lockedKey is the lock on one key.
type lockedKey struct {
	watchedKey
	set      *lockSet
	writes   bool
	exists   bool
	expireAt int64 // Unix ms; 0: never
}

// counts reports whether the key exists in a client database.
func (k *lockedKey) counts() bool { return k.exists && k.db != keyspace.Aside }

// hidden reports whether the lock blocks reads, because the transaction may change or expire the
// key.
func (k *lockedKey) hidden() bool { return k.writes || k.expireAt != 0 }

// Open returns the number of lock sets.
func (l *KeyLoans) Open() int { return len(l.locks) }

// Oldest returns the lowest lock number, or 0 if no keys are locked.
func (l *KeyLoans) Oldest() uint64 {
	if len(l.locks) == 0 {
		return 0
	}
	return l.locks[0].number
}

// LentTo returns the number of the lock that blocks an access to a key, or 0. A read lock permits
// reads, unless the key has an expiry.
func (l *KeyLoans) LentTo(db int, key []byte, writes bool) uint64 {
	number, _ := l.Borrower(db, key, writes)
	return number
}

// Borrower is like LentTo, and also returns the node that drives the transaction.
func (l *KeyLoans) Borrower(db int, key []byte, writes bool) (number uint64, node string) {
	if len(l.locks) == 0 {
		return 0, ""
	}
	if l.all != nil {
		return l.all.number, l.all.tx.Node
	}
	if k := l.locked[watchedKey{db, string(key)}]; k != nil && (writes || k.hidden()) {
		return k.set.number, k.set.tx.Node
	}
	return 0, ""
}

// Keeps reports whether a batch may have to wait for key locks.
func (l *KeyLoans) Keeps(u *Unit) (kept bool) {
	if len(l.locks) == 0 {
		return false
	}
	if u.Borrowed() != nil {
		return true
	}
	for i := range u.Ops {
		reach := u.Ops[i].Uses(func(db int, key []byte, use Use) { kept = kept || l.LentTo(db, key, use.Writes) != 0 })
		kept = kept || reach != NamedKeys || l.all != nil
	}
	return kept
}

// Hides reports whether a read-only batch must wait for key locks. named means that one of its keys
// is unreadable. any means that all keys are locked, or that it may read any key and
// HiddenUntil(upTo) is true.
func (l *KeyLoans) Hides(u *Unit, upTo uint64) (named, any bool) {
	if len(l.locks) == 0 {
		return false, false
	}
	for i := range u.Ops {
		reach := u.Ops[i].Uses(func(db int, key []byte, use Use) { named = named || l.LentTo(db, key, use.Writes) != 0 })
		any = any || l.all != nil || reach == SeesAll && l.HiddenUntil(upTo)
	}
	return named, any
}

// lentEntry reports whether a key has its own lock.
func (l *KeyLoans) lentEntry(db int, key string) bool {
	return len(l.locks) > 0 && l.locked[watchedKey{db, key}] != nil
}

// expiries returns the suspended expiry times of locked keys, or nil if there are none.
func (l *KeyLoans) expiries() (at map[watchedKey]int64) {
	for name, k := range l.locked {
		if k.exists && k.expireAt != 0 {
			if at == nil {
				at = map[watchedKey]int64{}
			}
			at[name] = k.expireAt
		}
	}
	return at
}

// LentIn returns the number of locked keys in the slots. While all keys are locked, it counts the
// locks of all slots.
func (l *KeyLoans) LentIn(slots *SlotSet) (n int) {
	if l.all != nil {
		return len(l.locked)
	}
	for k := range l.locked {
		if slots.Has(hashslot.Of([]byte(k.key))) {
			n++
		}
	}
	return n
}

// HiddenUntil reports whether reads are blocked by a lock taken at or before a log index, or by the
// lock on all keys.
func (l *KeyLoans) HiddenUntil(index uint64) bool {
	return l.all != nil || len(l.locks) > 0 && slices.ContainsFunc(l.locks, func(lo *lockSet) bool { return lo.hides && lo.number <= index })
}

// TakeMade reports, once, that there are new locks, pending write-backs, decided transactions or
// staged values. All of these must be resolved or discarded later, so package store checks after
// each entry whether to wake its background work.
func (l *KeyLoans) TakeMade() bool {
	made := l.newWork
	l.newWork = false
	return made
}

func (l *KeyLoans) lockSetOf(id string) *lockSet {
	for _, lo := range l.locks {
		if lo.tx.ID == id {
			return lo
		}
	}
	return nil
}

// Loan returns a transaction's locked keys in the order of its request, with the values that asked
// requires. It returns false if the transaction holds no locks here.
func (l *KeyLoans) Loan(id string, asked []NeededKey) (lent Loan, ok bool) {
	return l.Prepare(id, asked, func() Refusals { return Refusals{} })
}

// Prepare is like Loan. If the write-back may contain commands for this shard to run, it also
// reports which writes the shard refuses, because it cannot refuse them after the commit
// (lending_prepare.go).
func (l *KeyLoans) Prepare(id string, asked []NeededKey, refusals func() Refusals) (lent Loan, ok bool) {
	lo := l.lockSetOf(id)
	if lo == nil {
		return lent, false
	}
	keys, requested := make([]NeededKey, len(lo.keys)), neededKeys{keys: asked}
	for i, k := range lo.keys {
		keys[i] = NeededKey{DB: k.db, Key: []byte(k.key)}
		if at := requested.find(k.db, keys[i].Key); at >= 0 {
			keys[i] = asked[at]
		}
		if l.all == lo && l.m.Captures().StreamAt(k.db, keys[i].Key) != nil {
			keys[i].NoValue = false // The stream of a change capture survives a flush.
		}
	}
	offers := l.Offers(keys)
	lent = Loan{Number: lo.number, Keys: make([]HeldKey, len(keys))}
	for i, k := range lo.keys {
		if lent.Keys[i] = l.m.dumpForTx(&keys[i], offers[i]); offers[i].sends != sendsNothing {
			lent.Keys[i].ExpireAt = k.expireAt
			l.m.recordAccess(&keys[i], l.m.now)
		}
	}
	// Add the notes: what change captures (CHANGES CREATE) need, which values have stayed here and
	// what the shard refuses, and the keys that values refer to but that are not locked yet.
	if l.m.captures.inUse() {
		l.m.Captures().annotate(&lent, offers)
	}
	l.notePrepared(&lent, lo, offers, refusals)
	noteLinks(&lent, offers)
	return lent, true
}

// Look returns a key for a cross-shard read at the time now (Unix ms), with its value if that is
// needed. It takes no lock.
func (l *KeyLoans) Look(k *NeededKey, now int64) HeldKey {
	h := l.m.dumpForTx(k, l.Offer(k))
	if h.ExpireAt != 0 && h.ExpireAt <= now {
		h.Value, h.ExpireAt = nil, 0
	}
	l.m.recordAccess(k, now)
	switch {
	case k.Writes, k.Counted: // Only reads count as hits or misses.
	case h.Value == nil:
		l.m.Stats.Misses.Add(1)
		l.m.Stats.LoggedMisses.Add(1)
	default:
		l.m.Stats.Hits.Add(1)
		l.m.Stats.LoggedHits.Add(1)
	}
	return h
}

// HidesWatched reports whether a watched key is locked, and may change with the write-back.
func (l *KeyLoans) HidesWatched(w *Watch) bool {
	if len(l.locks) > 0 {
		for k := range w.keys {
			if l.LentTo(k.db, []byte(k.key), false) != 0 {
				return true
			}
		}
	}
	return false
}

// AheadOfTime reports whether a watched key was seen as expired, but has not expired by the shard's
// committed time. A later primary with a slower clock could revive it, so the caller commits the
// current time before it reports whether the watched keys are unchanged.
func (l *KeyLoans) AheadOfTime(w *Watch) bool {
	for k := range w.expired {
		if e := l.m.ks.DB(k.db).Find(hashslot.Of([]byte(k.key)), []byte(k.key)); e != nil && e.ExpireAt() > l.m.now {
			return true
		}
	}
	return false
}

// Loans calls visit for the lock set of each transaction, oldest first.
func (l *KeyLoans) Loans(visit func(OpenLoan)) {
	for _, lo := range l.locks {
		if lo.tx.ID != loadingLock { // That is a restore's lock, which no transaction can end.
			visit(OpenLoan{Tx: lo.tx, Number: lo.number})
		}
	}
}

// lend implements a transaction that begins with #lend. Each further operation names a key, or
// switches between write and read locks for the next keys. It locks all of the keys, or none if one
// is already locked or is not served here.
func (l *KeyLoans) lend(tx []Op) {
	t, err := parseTx(tx[0].Args[1:])
	if err != nil || l.lockSetOf(t.ID) != nil {
		return
	}
	for i := range tx[1:] {
		if op := &tx[1+i]; !op.Internal() && (l.locked[watchedKey{op.DB, string(op.Args[1])}] != nil || !l.m.serves(int(hashslot.Of(op.Args[1])))) {
			return
		}
	}
	lo := &lockSet{tx: t, number: l.m.index}
	if l.locked == nil {
		l.locked = map[watchedKey]*lockedKey{}
	}
	writes := true
	for i := range tx[1:] {
		op := &tx[1+i]
		if op.Internal() {
			writes = op.Cmd != readsCommand
			continue
		}
		k := watchedKey{op.DB, string(op.Args[1])}
		if twice := l.locked[k]; twice != nil {
			twice.writes = twice.writes || writes
			continue
		}
		l.add(lo, &lockedKey{watchedKey: k, writes: writes || l.m.Leases().hidesWhileLocked(k)}, op.Args[1])
	}
	for _, k := range lo.keys {
		lo.hides = lo.hides || k.hidden()
		l.m.Leases().locked(k)
		if k.writes && l.m.tracker != nil && k.db != keyspace.Aside {
			// Clients that cache the key must hear of it before the transaction is answered.
			l.m.tracker.Changed(-l.m.client, []byte(k.key))
		}
	}
	l.locks, l.newWork = append(l.locks, lo), true
}

// add locks one key, and suspends its expiry.
func (l *KeyLoans) add(lo *lockSet, k *lockedKey, key []byte) {
	ks, slot := l.m.ks, hashslot.Of(key)
	e := ks.DB(k.db).Find(slot, key)
	// A shard that replicates another server or region leaves expiry to that one.
	if e != nil && e.ExpireAt() != 0 && e.ExpireAt() <= l.m.now && l.m.standing() == NoRefusal {
		l.m.expire(k.db, slot, key) // Clients may already have seen it as expired.
		e = nil
	}
	if e != nil {
		k.exists, k.expireAt = true, e.ExpireAt()
		ks.Persist(k.db, slot, key)
		if k.counts() {
			l.there++
		}
	}
	l.enter(lo, k)
}

// enter records the lock on one key.
func (l *KeyLoans) enter(lo *lockSet, k *lockedKey) {
	k.set = lo
	l.locked[k.watchedKey], lo.keys = k, append(lo.keys, k)
	if k.db == keyspace.Aside && isAllKeys(k.db, []byte(k.key)) {
		l.all = lo
	}
}

// applyWriteBack implements a transaction that begins with #back. It runs the write-back's
// commands, stores the new values and releases the locks. If parts of the values are missing, it
// keeps the locks and returns false.
//
// If the lock number does not match, it only releases the locks. The transaction then did not
// commit with them: it was aborted (number 0), or a late duplicate of #lend has locked the keys
// again after the write-back, whose values may be outdated by now.
//
// If the transaction's node waits for the write-back, the reply consists of those to its commands,
// followed by the ID of that node.
func (l *KeyLoans) applyWriteBack(tx []Op, reply *resp.Writer, seed *Rand) bool {
	id, _ := unescapeAs(string(tx[0].Args[1])) // A malformed ID matches no lock set.
	number, _ := strconv.ParseUint(string(tx[0].Args[2]), 10, 64)
	lo := l.lockSetOf(id)
	if lo == nil {
		return true
	}
	if l.m.captures.inUse() || l.m.level.Has(rules.Delegation) {
		l.m.Captures().unlocking(lo) // Resumes the expiry of hash fields.
	}
	back := map[*lockedKey]bool{} // The keys whose suspended expiry needs no restoring at the end.
	// If the transaction replicates one of another region, these are its changes to this shard's
	// slots. They are applied last, after the keys are unlocked (region_bundles.go).
	var bundled [][]byte
	if number == lo.number {
		changed := make([]HeldKey, len(tx)-1)
		for i := range changed {
			changed[i] = heldBy(&tx[1+i])
		}
		if len(tx[0].Args) > 3 { // The write-back has arrived in #part entries of this total size.
			if string(tx[0].Args[3]) != strconv.Itoa(len(lo.parts)) {
				return false
			}
			changed, _, _ = ParseHeldKeys(lo.parts) // AppendHeldKeys has encoded them.
		}
		// Large values have been staged by earlier entries, and have only a placeholder here.
		if !l.fillPlaceholders(id, changed) {
			return false
		}
		bundled = notesIn(changed, bundleName)
		// Change captures must deliver later changes of these keys after the transaction's.
		l.m.Captures().hearNotes(changed)
		effects, mark := len(l.m.region.effects.all), len(reply.Buf)
		for _, note := range notesIn(changed, commandsName) {
			for _, k := range lo.keys {
				k.restoreExpiry(l.m.ks)
				back[k] = true
			}
			l.runSent(lo, note, reply, seed)
		}
		l.putAll(lo, changed, back)
		// Tag the changes, so that other regions apply them with the rest of the transaction.
		Region{l.m}.bindWriteBack(effects, changed)
		if reply.Overflows(mark) {
			reply.Refuse(mark, errNoReply)
			reply.Buf = reply.Buf[:mark]
			reply.Null() // An error would mean that the keys are still locked.
		}
		if l.all == lo || len(reply.Buf) > mark {
			reply.BulkString(lo.tx.Node)
		}
		l.m.Leases().detachRecreated(changed)
	}
	if l.all == lo {
		l.all = nil
	}
	l.locks = slices.DeleteFunc(l.locks, func(other *lockSet) bool { return other == lo })
	l.dropStaged(func(a *stagedValue) bool { return a.id == id && a.group == 0 })
	l.m.Waiting.waiters.returned()
	for _, k := range lo.keys {
		delete(l.locked, k.watchedKey)
		if k.counts() {
			l.there--
		}
		key := []byte(k.key)
		if !back[k] {
			k.restoreExpiry(l.m.ks)
		}
		if waiters := l.m.Waiting.waiters; waiters.timed.Load() > 0 || k.expireAt != 0 {
			// Time alone may have made a blocked client ready while the key was locked.
			waiters.touch(k.db, key)
		}
		if l.m.Transfer.outgoing != nil {
			l.m.Transfer.outgoing.changed(k.db, key) // It was copied without its expiry.
		}
		l.m.Leases().unlocked(k)
	}
	Region{l.m}.applyBundled(bundled, seed)
	return true
}

// putAll stores the values of a write-back, and marks their keys in back.
func (l *KeyLoans) putAll(lo *lockSet, changed []HeldKey, back map[*lockedKey]bool) {
	r := Region{l.m}
	if r.State().Merges() {
		r.acceptMutations(lo, changed)
		defer r.suppressMutations()()
	}
	quiet := quietKeys(changed)
	for i := range changed {
		k := l.locked[watchedKey{changed[i].DB, string(changed[i].Key)}]
		if _, note := metadataName(&changed[i]); k == nil || k.set != lo || note {
			continue
		}
		tracker := l.m.tracker
		if k.writes {
			l.m.tracker = nil // lend has notified it, and nobody has read the key since
		}
		l.put(&changed[i], quiet[k.watchedKey])
		l.m.tracker = tracker
		back[k] = true
	}
}

// addWriteBackPart implements a transaction that begins with #part. It buffers a part of a
// write-back for a later #back, and ignores duplicates.
func (l *KeyLoans) addWriteBackPart(tx []Op) {
	id, _ := unescapeAs(string(tx[0].Args[1]))
	number, _ := strconv.ParseUint(string(tx[0].Args[2]), 10, 64)
	lo := l.lockSetOf(id)
	if lo == nil || lo.number != number || len(tx) != 2 || len(tx[1].Args) != 4 {
		return
	}
	at, err := strconv.Atoi(string(tx[1].Args[2]))
	if part := tx[1].Args[3]; err == nil && at >= 0 && at <= len(lo.parts) && at+len(part) > len(lo.parts) {
		lo.parts = append(lo.parts, part[len(lo.parts)-at:]...)
	}
}

// put stores one key of a write-back. The coordinating shard has already sent the keyspace events.
// quiet means that WATCH ignores the change.
func (l *KeyLoans) put(h *HeldKey, quiet bool) {
	m, slot := l.m, hashslot.Of(h.Key)
	oldLinks := exports{m}.links(h.DB, h.Key)
	if h.Aside != nil {
		m.ks.Set(h.DB, slot, h.Key, *h.Aside, false)
	} else if h.Value == nil {
		if !m.ks.Delete(h.DB, slot, h.Key) {
			// The transaction created the key and deleted it again.
			m.Waiting.watches.touch(m.ks, h.DB, h.Key)
			return
		}
	} else {
		v, err := m.decodeValue(h)
		if err != nil {
			return // The primary has run HeldKey.Check before logging it.
		}
		m.ks.Set(h.DB, slot, h.Key, v, false)
	}
	m.ks.Settle()
	if (h.Value != nil || h.Aside != nil) && h.ExpireAt != 0 {
		m.ks.SetExpire(h.DB, slot, h.Key, h.ExpireAt)
	}
	if h.DB == keyspace.Aside { // Hidden metadata raises no notifications.
		m.mix(h.Key)
		m.Transfer.copyAgain(h.DB, h.Key)
		Region{m}.noteAside(h.Key)
		return
	}
	if quiet {
		m.mix(h.Key) // As in modified, so that the digest does not depend on quiet.
		m.changed++
		m.Waiting.watches.touchLooks(h.DB, h.Key, true)
		m.Waiting.waiters.touch(h.DB, h.Key)
	} else {
		m.modified(h.DB, h.Key)
	}
	if m.feed != nil {
		m.feed.add(h.DB, h.op().Args...)
		exports{m}.noteLinks(h.DB, h.Key, oldLinks)
	}
}
