package fsm

import (
	"slices"
	"strconv"

	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/internal/planted"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots/hashslot"
)

// KeyLoans is what the state machine knows of keys that groups lend each other for transactions over several of them
// (across.go): the keys that are lent, and, in lending_home.go, the transactions that have run here.
//
// A lent key stays in the keyspace with the value that it had, and nothing changes it: whoever makes the entries lets commands that
// need it wait (store/lending_queue.go). Its expiry is kept here instead, so that it neither expires nor counts as volatile, and
// nobody has to ask at each look whether a key is lent.
type KeyLoans struct {
	m *Machine

	loans []*loan // in the order of their entries
	lent  map[watchedKey]*lentKey
	all   *loan // the one that locks all keys, or nil; see lending_all_keys.go
	there int   // lent keys that exist
	made  bool  // there is something new to look after, since TakeMade

	returning *loan // The one whose write-back is running commands, or nil.

	apart  []*grown          // see lending_large.go
	loaded []*keyspace.Value // of a snapshot, whose places aren't known yet

	home
}

// loan is keys that were lent by one entry.
type loan struct {
	tx     Across
	number uint64 // index of the entry
	keys   []*lentKey
	hides  bool   // others may not read some of its keys
	parts  []byte // of the new values, as far as they have come in parts
}

// lentKey is a key of a loan.
type lentKey struct {
	watchedKey
	loan     *loan
	writes   bool
	there    bool  // it exists
	expireAt int64 // Unix ms; 0: never
}

// counts reports whether it is one of the keys that clients have.
func (k *lentKey) counts() bool { return k.there && k.db != keyspace.Aside }

// hidden reports whether others may not read the key meanwhile: it may come back changed, or as expired.
func (k *lentKey) hidden() bool { return k.writes || k.expireAt != 0 }

// Open returns how many loans there are.
func (l *KeyLoans) Open() int { return len(l.loans) }

// Oldest returns the number of the oldest loan, 0 if there is none.
func (l *KeyLoans) Oldest() uint64 {
	if len(l.loans) == 0 {
		return 0
	}
	return l.loans[0].number
}

// LentTo returns the number of the loan for which others may not use a key, 0 if they may. What they only read may be lent to one who only
// reads it.
func (l *KeyLoans) LentTo(db int, key []byte, writes bool) uint64 {
	number, _ := l.Borrower(db, key, writes)
	return number
}

// Borrower is LentTo that also says which node coordinates the transaction.
func (l *KeyLoans) Borrower(db int, key []byte, writes bool) (number uint64, node string) {
	if len(l.loans) == 0 || planted.On(planted.LentKeyUsed) {
		return 0, ""
	}
	if l.all != nil {
		return l.all.number, l.all.tx.Node
	}
	if k := l.lent[watchedKey{db, string(key)}]; k != nil && (writes || k.hidden()) {
		return k.loan.number, k.loan.tx.Node
	}
	return 0, ""
}

// Keeps reports whether a unit surely or perhaps has to wait for lent keys.
func (l *KeyLoans) Keeps(u *Unit) (kept bool) {
	if len(l.loans) == 0 {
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

// Hides reports whether a unit that reads has to wait for lent keys: for one that it names, or, as it looks which keys there are, for the loans of the
// entries up to an index.
func (l *KeyLoans) Hides(u *Unit, upTo uint64) (named, any bool) {
	if len(l.loans) == 0 {
		return false, false
	}
	for i := range u.Ops {
		reach := u.Ops[i].Uses(func(db int, key []byte, use Use) { named = named || l.LentTo(db, key, use.Writes) != 0 })
		any = any || l.all != nil || reach == SeesAll && l.HiddenUntil(upTo)
	}
	return named, any
}

// lentEntry reports whether a key that exists is lent.
func (l *KeyLoans) lentEntry(db int, key string) bool {
	return len(l.loans) > 0 && l.lent[watchedKey{db, key}] != nil
}

// expiries returns when the lent keys expire that do, nil if there are none.
func (l *KeyLoans) expiries() (at map[watchedKey]int64) {
	for name, k := range l.lent {
		if k.there && k.expireAt != 0 {
			if at == nil {
				at = map[watchedKey]int64{}
			}
			at[name] = k.expireAt
		}
	}
	return at
}

// LentIn returns how many keys of slots are lent.
func (l *KeyLoans) LentIn(slots *SlotSet) (n int) {
	if l.all != nil {
		return len(l.lent)
	}
	for k := range l.lent {
		if slots.Has(hashslot.Of([]byte(k.key))) {
			n++
		}
	}
	return n
}

// HiddenUntil reports whether a loan of the entries up to an index has keys that others may not read.
func (l *KeyLoans) HiddenUntil(index uint64) bool {
	return l.all != nil || len(l.loans) > 0 && slices.ContainsFunc(l.loans, func(lo *loan) bool { return lo.hides && lo.number <= index })
}

// TakeMade reports, once, that there are new loans or debts, or more to remember.
func (l *KeyLoans) TakeMade() bool {
	made := l.made
	l.made = false
	return made
}

func (l *KeyLoans) loanOf(id string) *loan {
	for _, lo := range l.loans {
		if lo.tx.ID == id {
			return lo
		}
	}
	return nil
}

// Loan returns the keys that are lent to a transaction, with the values that it needs, in the order in which it has asked for them. asked is
// what it has asked for. False: none are.
func (l *KeyLoans) Loan(id string, asked []NeededKey) (lent Loan, ok bool) {
	return l.Prepare(id, asked, func() Refusals { return Refusals{} })
}

// Prepare is like Loan, and also reports the shard's refusals if it may have to run commands.
func (l *KeyLoans) Prepare(id string, asked []NeededKey, refusals func() Refusals) (lent Loan, ok bool) {
	lo := l.loanOf(id)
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
			keys[i].NoValue = false // It survives a flush.
		}
	}
	offers := l.Offers(keys)
	lent = Loan{Number: lo.number, Keys: make([]HeldKey, len(keys))}
	for i, k := range lo.keys {
		if lent.Keys[i] = l.m.holdFor(&keys[i], offers[i]); offers[i].sends != sendsNothing {
			lent.Keys[i].ExpireAt = k.expireAt
			l.m.accessedAt(&keys[i], l.m.now)
		}
	}
	if l.m.captures.inUse() {
		l.m.Captures().annotate(&lent, offers)
	}
	l.notePrepared(&lent, lo, offers, refusals)
	noteLinks(&lent, offers)
	return lent, true
}

// Look returns a key with its value, if that is needed, at a time in Unix ms, for a command that runs elsewhere.
func (l *KeyLoans) Look(k *NeededKey, now int64) HeldKey {
	h := l.m.holdFor(k, l.Offer(k))
	if h.ExpireAt != 0 && h.ExpireAt <= now {
		h.Value, h.ExpireAt = nil, 0
	}
	l.m.accessedAt(k, now)
	switch {
	case k.Writes, k.Counted: // only commands that read count
	case h.Value == nil:
		l.m.Stats.Misses.Add(1)
		l.m.Stats.LoggedMisses.Add(1)
	default:
		l.m.Stats.Hits.Add(1)
		l.m.Stats.LoggedHits.Add(1)
	}
	return h
}

// HidesWatched reports whether a watched key is lent, and may come back changed.
func (l *KeyLoans) HidesWatched(w *Watch) bool {
	if len(l.loans) > 0 {
		for k := range w.keys {
			if l.LentTo(k.db, []byte(k.key), false) != 0 {
				return true
			}
		}
	}
	return false
}

// AheadOfTime reports whether a watched key counted as expired when it was looked at, and is not yet by the time that the group has committed: a later
// leader with a slower clock could show it again.
func (l *KeyLoans) AheadOfTime(w *Watch) bool {
	for k, expired := range w.keys {
		if e := l.m.ks.DB(k.db).Find(hashslot.Of([]byte(k.key)), []byte(k.key)); expired && e != nil && e.ExpireAt() > l.m.now {
			return true
		}
	}
	return false
}

// Loans calls visit for each loan, oldest first.
func (l *KeyLoans) Loans(visit func(OpenLoan)) {
	for _, lo := range l.loans {
		if lo.tx.ID != loadingLock { // No transaction can end that one.
			visit(OpenLoan{Tx: lo.tx, Number: lo.number})
		}
	}
}

// lend implements a transaction that #lend begins: all of its keys are lent, or none.
func (l *KeyLoans) lend(tx []Op) {
	t, err := parseTx(tx[0].Args[1:])
	if err != nil || l.loanOf(t.ID) != nil {
		return
	}
	for i := range tx[1:] {
		if op := &tx[1+i]; !op.Internal() && (l.lent[watchedKey{op.DB, string(op.Args[1])}] != nil || !l.m.serves(int(hashslot.Of(op.Args[1])))) {
			return
		}
	}
	lo := &loan{tx: t, number: l.m.index}
	if l.lent == nil {
		l.lent = map[watchedKey]*lentKey{}
	}
	writes := true
	for i := range tx[1:] {
		op := &tx[1+i]
		if op.Internal() {
			writes = op.Cmd != readsCommand
			continue
		}
		k := watchedKey{op.DB, string(op.Args[1])}
		if twice := l.lent[k]; twice != nil {
			twice.writes = twice.writes || writes
			continue
		}
		l.add(lo, &lentKey{watchedKey: k, writes: writes || l.m.Leases().hidesWhileLocked(k)}, op.Args[1])
	}
	for _, k := range lo.keys {
		lo.hides = lo.hides || k.hidden()
		l.m.Leases().locked(k)
		if k.writes && l.m.tracker != nil && k.db != keyspace.Aside {
			// Clients that cache the key must hear of it before the transaction is answered.
			l.m.tracker.Changed(-l.m.client, []byte(k.key))
		}
	}
	l.loans, l.made = append(l.loans, lo), true
}

// add lends one key.
func (l *KeyLoans) add(lo *loan, k *lentKey, key []byte) {
	ks, slot := l.m.ks, hashslot.Of(key)
	e := ks.DB(k.db).Find(slot, key)
	if e != nil && e.ExpireAt() != 0 && e.ExpireAt() <= l.m.now && l.m.standing() == NoRefusal { // else another server says when
		l.m.expire(k.db, slot, key) // clients here may have seen that
		e = nil
	}
	if e != nil {
		k.there, k.expireAt = true, e.ExpireAt()
		ks.Persist(k.db, slot, key)
		if k.counts() {
			l.there++
		}
	}
	l.enter(lo, k)
}

// enter records the lock on one key.
func (l *KeyLoans) enter(lo *loan, k *lentKey) {
	k.loan = lo
	l.lent[k.watchedKey], lo.keys = k, append(lo.keys, k)
	if k.db == keyspace.Aside && isAllKeys(k.db, []byte(k.key)) {
		l.all = lo
	}
}

// takeBack implements a transaction that #back begins: a loan ends, with the values that stand there if they are of this very loan. False: parts
// of them are missing, and nothing ends. If the transaction's node waits for the write-back, the reply
// consists of those to its commands, followed by the ID of that node.
func (l *KeyLoans) takeBack(tx []Op, reply *resp.Writer, seed *Rand) bool {
	id, _ := unescapeAs(string(tx[0].Args[1])) // what is no ID has no loan
	number, _ := strconv.ParseUint(string(tx[0].Args[2]), 10, 64)
	lo := l.loanOf(id)
	if lo == nil {
		return true
	}
	if l.m.captures.inUse() || l.m.level.Has(rules.Delegation) {
		l.m.Captures().unlocking(lo)
	}
	back := map[*lentKey]bool{}
	var bundled [][]byte
	if number == lo.number || number != 0 && planted.On(planted.OtherLoanReturned) {
		changed := make([]HeldKey, len(tx)-1)
		for i := range changed {
			changed[i] = heldBy(&tx[1+i])
		}
		if len(tx[0].Args) > 3 {
			if string(tx[0].Args[3]) != strconv.Itoa(len(lo.parts)) {
				return false
			}
			changed, _, _ = ParseHeldKeys(lo.parts) // as AppendHeldKeys has written them
		}
		if !l.fetch(id, changed) {
			return false
		}
		bundled = notesIn(changed, bundleName)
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
		Region{l.m}.bindReturn(effects, changed)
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
	l.loans = slices.DeleteFunc(l.loans, func(other *loan) bool { return other == lo })
	l.forgetApart(func(a *grown) bool { return a.id == id && a.group == 0 })
	l.m.Waiting.waiters.returned()
	for _, k := range lo.keys {
		delete(l.lent, k.watchedKey)
		if k.counts() {
			l.there--
		}
		key := []byte(k.key)
		if !back[k] {
			k.restoreExpiry(l.m.ks)
		}
		if waiters := l.m.Waiting.waiters; waiters.timed.Load() > 0 || k.expireAt != 0 {
			waiters.touch(k.db, key) // Time has passed.
		}
		if l.m.Transfer.outgoing != nil {
			l.m.Transfer.outgoing.changed(k.db, key) // it was copied without its expiry
		}
		l.m.Leases().unlocked(k)
	}
	Region{l.m}.takeBundled(bundled, seed)
	return true
}

// putAll gives the keys of a loan the values with which they have come back, and notes in back which have.
func (l *KeyLoans) putAll(lo *loan, changed []HeldKey, back map[*lentKey]bool) {
	r := Region{l.m}
	if r.State().Merges() {
		r.acceptMutations(lo, changed)
		defer r.suppressMutations()()
	}
	quiet := quietKeys(changed)
	for i := range changed {
		k := l.lent[watchedKey{changed[i].DB, string(changed[i].Key)}]
		if _, note := ownName(&changed[i]); k == nil || k.loan != lo || note {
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

// takePart implements a transaction that #part begins: a part of the new values, for a later #back. It may come twice.
func (l *KeyLoans) takePart(tx []Op) {
	id, _ := unescapeAs(string(tx[0].Args[1]))
	number, _ := strconv.ParseUint(string(tx[0].Args[2]), 10, 64)
	lo := l.loanOf(id)
	if lo == nil || lo.number != number || len(tx) != 2 || len(tx[1].Args) != 4 {
		return
	}
	at, err := strconv.Atoi(string(tx[1].Args[2]))
	if part := tx[1].Args[3]; err == nil && at >= 0 && at <= len(lo.parts) && at+len(part) > len(lo.parts) {
		lo.parts = append(lo.parts, part[len(lo.parts)-at:]...)
	}
}

// put gives a key the value with which it has come back. Events were announced at home.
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
		v, err := m.valueHere(h)
		if err != nil {
			return // TakeBack has looked
		}
		m.ks.Set(h.DB, slot, h.Key, v, false)
	}
	m.ks.Settle()
	if (h.Value != nil || h.Aside != nil) && h.ExpireAt != 0 {
		m.ks.SetExpire(h.DB, slot, h.Key, h.ExpireAt)
	}
	if h.DB == keyspace.Aside { // nobody hears of it
		m.mix(h.Key)
		m.Transfer.copyAgain(h.DB, h.Key)
		Region{m}.noteAside(h.Key)
		return
	}
	if quiet {
		m.mix(h.Key) // as modified does: the digest does not depend on the note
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
