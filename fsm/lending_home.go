package fsm

import (
	"bytes"
	"slices"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm/capture"
	"github.com/quorate/quorate/fsm/catalog"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/rdb"
	"github.com/quorate/quorate/internal/planted"
	"github.com/quorate/quorate/internal/wire"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots/hashslot"
)

// home is what a group knows as the home of transactions over several groups. One entry runs such a transaction. For that
// moment the borrowed keys are in the keyspace, where all commands find them; afterwards their new values lie here until each lender has
// them. Tables of their own for borrowed keys would need every command to look in two places.
//
// An ID must not run twice, nor after somebody was told that it never will. So home remembers it until its time is over, and refuses it
// from then on. That time is counted in ticks, which home's leader puts into the log: by the clock, a leader whose clock is ahead would refuse all,
// and one whose clock stands still would forget nothing.
type home struct {
	ticks uint64
	words []word // in the order in which they were given
	given map[string]struct{}
	debts []*debt
	step  *borrowing // of the transaction that runs, or of those that go together; nil: none does
}

// rememberedTicks is how many ticks a transaction has from before its first loan until it is refused.
const rememberedTicks = 60

// word is what home remembers of a transaction that has run, or never will.
type word struct {
	id   string
	tick uint64
}

// debt is the new values that a lender has yet to get.
type debt struct {
	tx      Across
	lender  uint32
	number  uint64 // of the loan
	at      uint64 // index of the entry
	changed []HeldKey
}

// Ticks returns the time by which transactions are remembered here.
func (l *KeyLoans) Ticks() uint64 { return l.ticks }

// Remembers reports whether there are transactions to forget some day.
func (l *KeyLoans) Remembers() bool { return len(l.words)+len(l.apart) > 0 }

// Over reports whether a transaction can't run any more.
func (l *KeyLoans) Over(tx *Across) bool {
	_, given := l.given[tx.ID]
	return given || l.late(tx.Tick)
}

func (l *KeyLoans) late(tick uint64) bool { return l.ticks > tick+rememberedTicks }

func (l *KeyLoans) remember(tx *Across) {
	if l.Over(tx) {
		return
	}
	if l.given == nil {
		l.given = map[string]struct{}{}
	}
	l.given[tx.ID] = struct{}{}
	l.words, l.made = append(l.words, word{tx.ID, tx.Tick}), true
}

// tick implements #tick.
func (l *KeyLoans) tick() {
	l.ticks++
	l.words = slices.DeleteFunc(l.words, func(w word) bool {
		if !l.late(w.tick) {
			return false
		}
		delete(l.given, w.id)
		return true
	})
	l.forgetApart(func(a *grown) bool { return a.group != 0 && l.late(a.tick) })
}

// Debts calls visit for what the group owes, oldest first, with the index of the entry since which it does.
func (l *KeyLoans) Debts(visit func(d Debt, since uint64)) {
	for _, d := range l.debts {
		visit(Debt{Tx: d.tx, Lender: d.lender, Number: d.number, Changed: d.changed}, d.at)
	}
}

// Owed returns what the group owes to a lender after a transaction, and the number of its loan; 0: nothing.
func (l *KeyLoans) Owed(id string, lender uint32) (number uint64, changed []HeldKey) {
	for _, d := range l.debts {
		if d.tx.ID == id && d.lender == lender {
			return d.number, d.changed
		}
	}
	return 0, nil
}

// paid implements #paid.
func (l *KeyLoans) paid(id string, lender uint32) {
	l.debts = slices.DeleteFunc(l.debts, func(d *debt) bool { return d.tx.ID == id && d.lender == lender })
}

// borrowing is a transaction that runs with borrowed keys.
type borrowing struct {
	tx      Across
	loans   []Loan
	joiners int // so many steps of the entry are yet to have the keys: see Together
	effects int // how many the entry had for other regions before it

	pipeline   pipelineState
	recreated  []*borrowedKey // see lease_lending.go
	firstBytes int64          // see lending_backlog.go
	hasStreams bool           // see capture_transfer.go

	hasKept  bool     // see lending_prepare.go
	refusals Refusals // of the participants
	commands [][]byte // for each write-back; see lending_commands.go
	command  int      // counts the calls of runSplit
	allKeys  bool     // see lending_all_keys.go
	origins  origins
	counts   map[int]int // see existed
	tracked  bool        // its client caches what it reads

	keys   map[watchedKey]*borrowedKey
	order  []*borrowedKey
	noting bool         // what changes of home's own keys
	noted  []watchedKey // these, while a command runs that has borrowed keys, too
}

type borrowedKey struct {
	*HeldKey
	lender  int // of the loans
	value   keyspace.Value
	changed bool
	sent    sending
	command int // see noteQuiet

	// See Captures.annotate.
	stream   *catalog.Capture
	original *capture.State

	// What the group itself has under that name: the key's slot may be on its way here.
	below   *keyspace.Value
	belowAt int64
}

// has reports whether a key is borrowed.
func (b *borrowing) has(db int, key []byte) bool {
	return b != nil && b.keys[watchedKey{db, string(key)}] != nil
}

// note notes that a key was changed, and reports whether it is borrowed: then its lender notifies who watches it or waits for it.
func (b *borrowing) note(db int, key []byte) bool {
	k := b.keys[watchedKey{db, string(key)}]
	if k != nil {
		k.changed = true
		b.pipeline.awaited.touch(db, key)
	} else if b.noting {
		b.noted = append(b.noted, watchedKey{db, string(key)})
	}
	return k != nil
}

// invalidateTransferred notifies tracking clients of a change to another shard's key. The participant did
// so when it locked the key, but the transaction's own client may have read it since.
func (m *Machine) invalidateTransferred(key []byte) {
	switch tracker, client := m.tracker, m.client; {
	case !m.KeyLoans.step.tracked:
	case m.savepoint != nil:
		key := bytes.Clone(key)
		m.savepoint.held.hold(len(key), func() { tracker.Changed(client, key) })
	default:
		tracker.Changed(client, key)
	}
}

// runBorrowing runs an operation with the keys that participants have transferred.
func (l *KeyLoans) runBorrowing(op *Op, reply *resp.Writer, seed *Rand, last uint64) (result Result) {
	b := op.Borrowed
	if b.to != nil {
		reply, l.m.client = b.to, b.client
	}
	from := len(reply.Buf)
	commands := func() {
		l.step.tracked = l.m.tracker != nil && (&Unit{Ops: []Op{*op}}).Tracked()
		defer l.m.adopt(l.step.refusals)()
		l.step.pipeline.awaited.add(b.Awaited)
		result = l.m.runServed(op, reply, nil, seed)
	}
	if b.first != nil {
		b.Outcome = l.join(b.Tx.ID, b.slots, b.follows, commands)
	} else {
		b.Outcome = l.run(&b.Tx, b.Loans, b.joiners, b.slots, op.Watch == nil || op.decided == last, commands)
	}
	if b.to != nil && reply.Overflows(from) {
		reply.Refuse(from, op.noReply())
	}
	return result
}

// run runs a transaction with the keys that it has borrowed. slots are those of home's own keys, and unchanged says that the watched
// ones are as they were. So many steps follow it with the same keys.
func (l *KeyLoans) run(tx *Across, loans []Loan, joiners int, slots []uint16, unchanged bool, commands func()) Outcome {
	l.endBorrowing() // of one whose joiners are missing, which no home has written
	if l.Over(tx) {
		return TxOver
	}
	l.remember(tx)
	defer l.forgetApart(func(a *grown) bool { return a.id == tx.ID && a.group != 0 })
	if !l.servesAll(slots) {
		return TxUnserved
	}
	if !unchanged {
		return TxChanged
	}
	if l.backlogged(loans) {
		return TxAgain
	}
	b, ok := l.borrow(tx.ID, loans)
	if !ok {
		return TxOver // store.Do has looked
	}
	b.tx, b.loans, b.joiners, b.effects, l.step = *tx, loans, joiners, len(l.m.region.effects.all), b
	l.m.Captures().borrowed(b)
	commands()
	if joiners == 0 {
		l.endBorrowing()
	} else if l.m.allowance > 0 {
		b.firstBytes = l.changedBytes(b)
	}
	return TxRan
}

// endBorrowing has the new values of borrowed keys lie here until their lenders have them.
func (l *KeyLoans) endBorrowing() {
	b := l.step
	if b == nil {
		return
	}
	if l.m.savepoint != nil {
		l.m.rollBack()
	}
	if l.m.captures.inUse() {
		l.m.Captures().returning(b)
	}
	l.step = nil
	back := l.giveUp(b, len(b.loans))
	l.appendCommands(b, back)
	l.m.Captures().appendVectors(b, back)
	if l.m.region.state.Merges() {
		Region{l.m}.attachMutations(b, back)
	}
	if l.m.region.state.Has() {
		Region{l.m}.bindBorrowing(b, back)
	}
	if l.m.level.Has(rules.Leases) {
		b.appendRecreated(back)
	}
	for i, changed := range back { // also where nothing has changed: the lender waits to hear that it is over
		if !planted.On(planted.DebtForgotten) {
			l.debts = append(l.debts, &debt{tx: b.tx, lender: b.loans[i].Group, number: b.loans[i].Number, at: l.m.index, changed: changed})
			l.made = true
		}
	}
}

// borrow puts borrowed keys into the keyspace. False: one isn't what a group has lent.
func (l *KeyLoans) borrow(id string, loans []Loan) (b *borrowing, ok bool) {
	b = &borrowing{keys: map[watchedKey]*borrowedKey{}, commands: make([][]byte, len(loans))}
	for i := range loans {
		for j := range loans[i].Keys {
			h := &loans[i].Keys[j]
			k := &borrowedKey{HeldKey: h, lender: i}
			name := watchedKey{h.DB, string(h.Key)}
			if !IsDatabase(h.DB) || b.keys[name] != nil {
				return nil, false
			}
			if h.isApart() {
				v := l.takeApart(id, loans[i].Group, h.DB, h.Key)
				if v == nil {
					return nil, false
				}
				k.value = *v
			} else if h.Value != nil {
				v, err := l.m.valueHere(h)
				if err != nil {
					return nil, false
				}
				k.value = v
			}
			b.allKeys = b.allKeys || isAllKeys(h.DB, h.Key)
			b.keys[name], b.order = k, append(b.order, k)
		}
	}
	if !l.hearPrepared(b, loans) {
		return nil, false
	}
	ks := l.m.ks
	for _, k := range b.order {
		slot := hashslot.Of(k.Key)
		if e := ks.DB(k.DB).Find(slot, k.Key); e != nil {
			below := e.Clone()
			k.below, k.belowAt = &below, e.ExpireAt()
			ks.Delete(k.DB, slot, k.Key)
		}
		if k.Value != nil {
			l.place(k.DB, slot, k.Key, k.value, k.ExpireAt)
		}
	}
	ks.Settle()
	return b, true
}

func (l *KeyLoans) place(db int, slot uint16, key []byte, v keyspace.Value, expireAt int64) {
	l.m.ks.Add(db, slot, key, v)
	l.m.ks.Settle()
	if expireAt != 0 {
		l.m.ks.SetExpire(db, slot, key, expireAt)
	}
}

// giveUp takes the borrowed keys out of the keyspace, and returns for each loan those that have changed. One whose time is over by the clock
// of home is deleted: clients of home may have seen that.
func (l *KeyLoans) giveUp(b *borrowing, loans int) [][]HeldKey {
	m, changed, quiet := l.m, make([][]HeldKey, loans), make([][]NeededKey, loans)
	for _, k := range slices.Backward(b.order) {
		slot := hashslot.Of(k.Key)
		e := m.ks.DB(k.DB).Find(slot, k.Key)
		now := HeldKey{DB: k.DB, Key: bytes.Clone(k.Key)}
		if e != nil {
			now.ExpireAt = e.ExpireAt()
		}
		if l.expiresHere(now.ExpireAt) {
			e, now.ExpireAt, k.changed = nil, 0, true
			if k.DB != keyspace.Aside {
				m.Stats.Expired.Add(1)
				m.notify('x', "expired", k.DB, k.Key)
			}
		}
		// Groups of a stream change without a word to those who watch it, and so do keys that are flushed.
		if k.sent != sendsValue {
			k.changed = k.sent == sendsExcerpt && e == nil // It has expired. Commands describe all else.
		} else if (e == nil) != (k.Value == nil) || e != nil && e.Kind() == keyspace.KindStream && !bytes.Equal(rdb.AppendWholeDump(nil, &e.Value), k.Value) {
			if !k.changed && e != nil && k.Value != nil {
				quiet[k.lender] = append(quiet[k.lender], NeededKey{DB: k.DB, Key: k.Key})
			}
			k.changed = true
		}
		if k.changed {
			l.give(&now, slot, e)
			changed[k.lender] = append(changed[k.lender], now)
		}
		m.ks.Delete(k.DB, slot, k.Key)
		if k.below != nil {
			l.place(k.DB, slot, k.Key, *k.below, k.belowAt)
		}
	}
	m.ks.Settle()
	for lender, keys := range quiet {
		if len(keys) > 0 && m.runs.Has(rules.QuietReturns) {
			changed[lender] = append(changed[lender], noteFor(&b.loans[lender], quietName, appendNeededKeys(nil, keys)))
		}
	}
	return changed
}

// expiresHere reports whether the coordinating shard deletes a transferred key with this expiry.
func (l *KeyLoans) expiresHere(at int64) bool {
	return at != 0 && at <= l.m.now && l.m.standing() == NoRefusal
}

// quietName names the note that tells a participant which of its streams changed in a way that
// WATCH ignores.
const quietName = "quiet"

// quietKeys returns the keys that such a note among returned keys lists.
func quietKeys(changed []HeldKey) (quiet map[watchedKey]bool) {
	for _, text := range notesIn(changed, quietName) {
		r := forwardReader{Reader: wire.Reader{Rest: text}}
		quiet = map[watchedKey]bool{}
		for _, k := range r.neededKeys() {
			quiet[watchedKey{k.DB, string(k.Key)}] = true
		}
	}
	return quiet
}

// mixes reports whether a command uses borrowed keys.
func (l *KeyLoans) mixes(cmd *Command, args [][]byte, db int) bool {
	if l.step == nil || !cmd.ArityOK(len(args)) {
		return false
	}
	var buf [16]int
	keys, _ := cmd.AppendKeys(buf[:0], args)
	return slices.ContainsFunc(keys, func(i int) bool { return l.step.has(db, args[i]) })
}

// runMixed runs a command that uses borrowed keys while somebody wants the effects of entries: that are the new values of home's own keys.
// Who gets them doesn't have the others, or gets those from their lender.
func (l *KeyLoans) runMixed(c *frame, cmd *Command) {
	m, b := l.m, l.step
	f := m.feed
	m.feed, b.noting, b.noted = nil, true, nil
	if m.region.state.Merges() { // deeds are wanted of all keys, and the new values below are none
		m.feed = &feed{tap: f.tap, mute: true}
		runFed(c, cmd)
		defer Region{m}.suppressMutations()()
	} else {
		cmd.Write(&c.WriteCall)
	}
	m.feed, b.noting = f, false
	var buf [16]command.KeyUse
	uses, _ := cmd.AppendKeyUses(buf[:0], c.Args)
	for _, u := range uses { // see giveUp
		e := m.ks.DB(c.DB).Find(hashslot.Of(c.Args[u.Index]), c.Args[u.Index])
		if e != nil && e.Kind() == keyspace.KindStream && !b.has(c.DB, c.Args[u.Index]) {
			b.noted = append(b.noted, watchedKey{c.DB, string(c.Args[u.Index])})
		}
	}
	for i, k := range b.noted {
		if !slices.Contains(b.noted[:i], k) {
			h := m.hold(k.db, []byte(k.key))
			f.add(k.db, h.op().Args...)
			if cmd.Name == "TS.CREATERULE" || isRename(cmd, nil) {
				exports{m}.noteLinks(k.db, h.Key, nil)
			}
		}
	}
}

// busy reports whether keys are lent, or a transaction runs with borrowed ones.
func (l *KeyLoans) busy() bool { return len(l.loans) > 0 || l.step != nil }

// checkScript makes sure that a command of a script doesn't use keys that are lent: the script hasn't declared them, or it would have
// waited for them. It returns the keys that aren't borrowed.
func (l *KeyLoans) checkScript(cmd *Command, args [][]byte, db int, keys []int) (own []int, refused string) {
	op := Op{Cmd: cmd, Args: args, DB: db}
	lent := false
	check := func(db int, key []byte, use Use) {
		lent = lent || l.LentTo(db, key, use.Writes) != 0 || l.step.forbids(db, key, use.Writes)
	}
	if op.Uses(check) == ChangesAll {
		lent = lent || l.busy()
	}
	if lent && l.m.slotted {
		return nil, errScriptNonLocal
	}
	if lent {
		return nil, errScriptFar
	}
	return slices.DeleteFunc(keys, func(i int) bool { return l.step.has(db, args[i]) }), ""
}
