package fsm

import (
	"bytes"
	"slices"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm/capture"
	"github.com/quorate/quorate/fsm/catalog"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/rdb"
	"github.com/quorate/quorate/internal/wire"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots/hashslot"
)

// coordinatorState is the state of a shard as the coordinating shard of cross-shard transactions.
//
// The other shards ("participants") lock their keys and transfer the values here. One entry then
// runs the whole transaction. Meanwhile, the transferred keys are in the ordinary keyspace, so that
// commands need not look in two places. Their new values are then kept as pending write-backs until
// each participant has them.
//
// In names, a loan is the keys of one participant (the lender), and a debt is a pending write-back.
// A large value arrives in parts before that entry, and waits as a "staged value". A note is
// metadata that travels with the keys, encoded as a hidden key.
//
// A transaction must not run twice, or after it was reported as aborted. The shard therefore
// remembers each decided ID until the transaction times out, and then rejects it by its age. Age is
// measured in ticks, a logical clock that the primary advances through the log. With wall time, a
// fast clock would reject all transactions, and a stopped one would never let IDs be forgotten.
type coordinatorState struct {
	ticks      uint64
	decisions  []decision // In log order.
	decided    map[string]struct{}
	writeBacks []*pendingWriteBack
	step       *runningTx // The running transaction or batch of transactions, or nil.
}

// rememberedTicks is the timeout of a transaction, counted from Across.Tick.
const rememberedTicks = 60

// decision records that a transaction has been committed or aborted.
type decision struct {
	id   string
	tick uint64
}

// pendingWriteBack holds the new values that a participant has not acknowledged yet.
type pendingWriteBack struct {
	tx          Across
	participant uint32
	number      uint64 // The participant's lock number.
	at          uint64 // The log index of the commit.
	changed     []HeldKey
}

// Ticks returns the logical clock by which transactions time out.
func (l *KeyLoans) Ticks() uint64 { return l.ticks }

// Remembers reports whether the shard holds decisions or staged values, and so needs further ticks.
func (l *KeyLoans) Remembers() bool { return len(l.decisions)+len(l.staged) > 0 }

// Over reports whether a transaction can no longer run, because it is decided or has timed out.
func (l *KeyLoans) Over(tx *Across) bool {
	_, given := l.decided[tx.ID]
	return given || l.timedOut(tx.Tick)
}

func (l *KeyLoans) timedOut(tick uint64) bool { return l.ticks > tick+rememberedTicks }

func (l *KeyLoans) remember(tx *Across) {
	if l.Over(tx) {
		return
	}
	if l.decided == nil {
		l.decided = map[string]struct{}{}
	}
	l.decided[tx.ID] = struct{}{}
	l.decisions, l.newWork = append(l.decisions, decision{tx.ID, tx.Tick}), true
}

// tick implements #tick. It advances the clock, and drops the decisions and staged values of the
// transactions that have timed out.
func (l *KeyLoans) tick() {
	l.ticks++
	l.decisions = slices.DeleteFunc(l.decisions, func(w decision) bool {
		if !l.timedOut(w.tick) {
			return false
		}
		delete(l.decided, w.id)
		return true
	})
	l.dropStaged(func(a *stagedValue) bool { return a.group != 0 && l.timedOut(a.tick) })
}

// Debts calls visit for each pending write-back, oldest first, with the log index of its commit.
func (l *KeyLoans) Debts(visit func(d Debt, since uint64)) {
	for _, d := range l.writeBacks {
		visit(Debt{Tx: d.tx, Lender: d.participant, Number: d.number, Changed: d.changed}, d.at)
	}
}

// Owed returns the lock number and keys of a transaction's pending write-back to a participant. The
// number is 0 if there is none.
func (l *KeyLoans) Owed(id string, lender uint32) (number uint64, changed []HeldKey) {
	for _, d := range l.writeBacks {
		if d.tx.ID == id && d.participant == lender {
			return d.number, d.changed
		}
	}
	return 0, nil
}

// dropWriteBack implements #paid, which records that a participant has applied its write-back.
func (l *KeyLoans) dropWriteBack(id string, lender uint32) {
	l.writeBacks = slices.DeleteFunc(l.writeBacks, func(d *pendingWriteBack) bool { return d.tx.ID == id && d.participant == lender })
}

// runningTx is the state of a cross-shard transaction while it runs at the coordinating shard.
type runningTx struct {
	tx      Across
	loans   []Loan
	joiners int // The remaining operations that share the keys; see Together.
	effects int // The number of the entry's effects for other regions when it began.

	pipeline   pipelineState
	recreated  []*transferredKey // see lease_lending.go
	firstBytes int64             // see lending_backlog.go
	hasStreams bool              // see capture_transfer.go

	hasKept  bool     // see lending_prepare.go
	refusals Refusals // of the participants
	commands [][]byte // for each write-back; see lending_commands.go
	command  int      // counts the calls of runSplit
	allKeys  bool     // see lending_all_keys.go
	origins  origins
	counts   map[int]int // see existed
	tracked  bool        // its client caches what it reads

	keys   map[watchedKey]*transferredKey
	order  []*transferredKey
	noting bool         // Set during runMixed.
	noted  []watchedKey // The shard's own keys that have changed meanwhile.
}

// transferredKey is a participant's key while it is in this shard's keyspace.
type transferredKey struct {
	*HeldKey
	participant int // An index into runningTx.loans.
	value       keyspace.Value
	changed     bool
	sent        sending
	command     int // see noteQuiet

	// See Captures.annotate.
	stream   *catalog.Capture
	original *capture.State

	// These save the shard's own copy of the key, which can exist while its slot is migrating here.
	shadowed       *keyspace.Value
	shadowedExpiry int64
}

// has reports whether a key was transferred. b may be nil.
func (b *runningTx) has(db int, key []byte) bool {
	return b != nil && b.keys[watchedKey{db, string(key)}] != nil
}

// note records a change to a key, and reports whether the key was transferred. If so, its
// participant will notify watching and blocked clients.
func (b *runningTx) note(db int, key []byte) bool {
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

// runBorrowing runs an operation with the keys that participants have transferred. last is the
// index of the previously applied entry. A WATCH holds only if the primary checked it at that index
// (op.decided), because the other replicas cannot check it themselves.
//
// The transactions of several clients can share one set of transferred keys (Together). The first
// installs the keys, and the later ones ("joiners", with b.first set) use them. Each replies to its
// own client, through b.to.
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

// run commits or rejects a transaction. slots are those of this shard's own keys, and unchanged
// means that no watched key has changed. joiners is the number of later operations that share the
// transferred keys.
func (l *KeyLoans) run(tx *Across, loans []Loan, joiners int, slots []uint16, unchanged bool, commands func()) Outcome {
	l.endBorrowing() // Only a malformed entry leaves a transaction open.
	if l.Over(tx) {
		return TxOver
	}
	l.remember(tx)
	defer l.dropStaged(func(a *stagedValue) bool { return a.id == tx.ID && a.group != 0 })
	if !l.servesAll(slots) {
		return TxUnserved
	}
	if !unchanged {
		return TxChanged
	}
	// Participants cannot refuse write-backs, so too many pending ones delay new transactions.
	if l.backlogged(loans) {
		return TxAgain
	}
	b, ok := l.installKeys(tx.ID, loans)
	if !ok {
		return TxOver // It is already recorded as decided, so it will never run.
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

// endBorrowing ends the running transaction, if any, and turns its transferred keys into pending
// write-backs.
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
	back := l.extractKeys(b, len(b.loans))
	// Add the notes that the participants need besides the values: the commands for keys that they
	// did not send whole, the order of captured changes, what other regions need to merge the
	// writes and apply them atomically, and the keys that are no longer attached to a lease.
	l.appendCommands(b, back)
	l.m.Captures().appendVectors(b, back)
	if l.m.region.state.Merges() {
		Region{l.m}.attachMutations(b, back)
	}
	if l.m.region.state.Has() {
		Region{l.m}.bindTx(b, back)
	}
	if l.m.level.Has(rules.Leases) {
		b.appendRecreated(back)
	}
	for i, changed := range back { // Even an empty write-back is needed to release the locks.
		l.writeBacks = append(l.writeBacks, &pendingWriteBack{tx: b.tx, participant: b.loans[i].Group, number: b.loans[i].Number, at: l.m.index, changed: changed})
		l.newWork = true
	}
}

// installKeys puts the transferred keys into the keyspace. It returns false if a key is invalid, a
// staged value is missing, or hearPrepared rejects the transaction.
func (l *KeyLoans) installKeys(id string, loans []Loan) (b *runningTx, ok bool) {
	b = &runningTx{keys: map[watchedKey]*transferredKey{}, commands: make([][]byte, len(loans))}
	for i := range loans {
		for j := range loans[i].Keys {
			h := &loans[i].Keys[j]
			k := &transferredKey{HeldKey: h, participant: i}
			name := watchedKey{h.DB, string(h.Key)}
			if !IsDatabase(h.DB) || b.keys[name] != nil {
				return nil, false
			}
			if h.isPlaceholder() {
				v := l.takeStaged(id, loans[i].Group, h.DB, h.Key)
				if v == nil {
					return nil, false
				}
				k.value = *v
			} else if h.Value != nil {
				v, err := l.m.decodeValue(h)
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
			k.shadowed, k.shadowedExpiry = &below, e.ExpireAt()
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

// extractKeys removes the transferred keys from the keyspace, and returns the changed ones for each
// participant. A key that has expired by this shard's clock is returned as deleted, because clients
// may have seen it as expired.
func (l *KeyLoans) extractKeys(b *runningTx, loans int) [][]HeldKey {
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
		// If the participant has sent nothing or only an excerpt, commands in the write-back
		// describe the changes. An excerpt that has expired here is the exception. If it has sent
		// the value, compare with that, because flushes and changes to consumer groups do not set
		// k.changed.
		if k.sent != sendsValue {
			k.changed = k.sent == sendsExcerpt && e == nil
		} else if (e == nil) != (k.Value == nil) || e != nil && e.Kind() == keyspace.KindStream && !bytes.Equal(rdb.AppendWholeDump(nil, &e.Value), k.Value) {
			if !k.changed && e != nil && k.Value != nil {
				quiet[k.participant] = append(quiet[k.participant], NeededKey{DB: k.DB, Key: k.Key})
			}
			k.changed = true
		}
		if k.changed {
			l.give(&now, slot, e)
			changed[k.participant] = append(changed[k.participant], now)
		}
		m.ks.Delete(k.DB, slot, k.Key)
		if k.shadowed != nil {
			l.place(k.DB, slot, k.Key, *k.shadowed, k.shadowedExpiry)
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

// quietName names the note (noteFor) in a write-back that tells a participant which of its streams
// changed in a way that WATCH ignores.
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

// mixes reports whether a command uses transferred keys. See runMixed.
func (l *KeyLoans) mixes(cmd *Command, args [][]byte, db int) bool {
	if l.step == nil || !cmd.ArityOK(len(args)) {
		return false
	}
	var buf [16]int
	keys, _ := cmd.AppendKeys(buf[:0], args)
	return slices.ContainsFunc(keys, func(i int) bool { return l.step.has(db, args[i]) })
}

// runMixed runs a command that uses transferred keys while the feed, which passes writes on to
// Redis replicas, append-only files and other regions, is active. The feed gets the new values of
// this shard's own keys instead of the command, because its consumers lack the other keys, or get
// them from the participants.
func (l *KeyLoans) runMixed(c *frame, cmd *Command) {
	m, b := l.m, l.step
	f := m.feed
	m.feed, b.noting, b.noted = nil, true, nil
	// An active-active database replicates mutation records (region_mutations.go). They must come
	// from the command and cover all keys. The values that are exported below must not add any.
	if m.region.state.Merges() {
		m.feed = &feed{tap: f.tap, mute: true}
		runFed(c, cmd)
		defer Region{m}.suppressMutations()()
	} else {
		cmd.Write(&c.WriteCall)
	}
	m.feed, b.noting = f, false
	var buf [16]command.KeyUse
	uses, _ := cmd.AppendKeyUses(buf[:0], c.Args)
	for _, u := range uses { // Changes to consumer groups are not noted; see extractKeys.
		e := m.ks.DB(c.DB).Find(hashslot.Of(c.Args[u.Index]), c.Args[u.Index])
		if e != nil && e.Kind() == keyspace.KindStream && !b.has(c.DB, c.Args[u.Index]) {
			b.noted = append(b.noted, watchedKey{c.DB, string(c.Args[u.Index])})
		}
	}
	for i, k := range b.noted {
		if !slices.Contains(b.noted[:i], k) {
			h := m.dumpKey(k.db, []byte(k.key))
			f.add(k.db, h.op().Args...)
			// These can link a time series to one in another shard. A Redis replica gets the two
			// ends separately and may drop the link, so it needs a full synchronization.
			if cmd.Name == "TS.CREATERULE" || isRename(cmd, nil) {
				exports{m}.noteLinks(k.db, h.Key, nil)
			}
		}
	}
}

// busy reports whether keys are locked, or a cross-shard transaction is running.
func (l *KeyLoans) busy() bool { return len(l.locks) > 0 || l.step != nil }

// checkScript refuses a script's command that conflicts with a key lock, or needs more of a
// transferred key than was locked or sent (lending_modes.go). Only undeclared keys can be locked,
// because the script has waited for the others. It returns the positions in keys of those that were
// not transferred.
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
