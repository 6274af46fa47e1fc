package fsm

import (
	"fmt"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/internal/knob"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots/hashslot"
)

// Apply runs one log entry.
//
// On the replica that proposed the entry, units are the batches from which it was built. Their
// reads run in position between the writes, and their sessions get the replies, with errors that
// name the commands as the client sent them. On other replicas, units is nil and the writes are
// parsed from data. Either way, runOp runs each operation.
//
// After an error, the entry may be partly applied, and this binary cannot continue (see ErrEntry).
// A *DivergedError means that the state differs from that of the proposing replica. A *PanicError
// means that a handler panicked.
func (m *Machine) Apply(index uint64, data []byte, units []*Unit) (err error) {
	data = Amend(m.leftOut, index, data)
	h, body, err := ParseHeader(data)
	if err != nil {
		return fmt.Errorf("entry %d: %w", index, err)
	}
	if chain, known := m.ChainAfter(h.Applied); known && h.Chain != chain && !m.skip[Poison{Origin: h.Origin}] {
		return &DivergedError{Index: index, Origin: h.Origin, After: h.Applied, There: h.Chain, Here: chain}
	}
	m.rememberChain()
	last := m.index
	m.now = max(m.now, h.Time)
	m.entryState = entryState{
		runs: h.Rules, writeRefusal: m.standing(), heard: listened(m),
		source: Source{Index: index, Time: m.now, Level: h.Rules, Own: units != nil},
	}
	m.previousClock, m.leases.clock.origin = m.leases.clock.origin, 0
	if h.Rules > m.level && m.feed != nil && HasEarlierHash(h.Rules) != HasEarlierHash(m.level) {
		m.feed.moved = true
	}
	if m.Scripting.raiseLevel(h.Rules); m.level.Has(rules.ExpiryBySlot) {
		m.ks.ExpireBySlot()
	}
	if !m.runs.Has(rules.OwnerExpires) {
		m.ks.Unpark() // A new primary may not know the cluster's level yet.
	}
	m.index = index
	m.mix(data)
	m.setClock()
	defer m.catch(&err)
	defer m.tally()
	defer func() { m.frame, m.source = frame{}, Source{} }() // Do not retain the entry's bytes.
	if m.tracker != nil {
		defer m.tracker.Applied()
	}
	if m.region.state != nil {
		Region{m}.listen()
	}
	m.Captures().limitEntry(h.CaptureRoom)
	m.endStep() // A higher feature level may have given the shard authority over leases.
	if !(Region{m}).KeepsExpired() {
		m.expireDue(h.Expire)
	}
	seed := NewRand(h.Seed)
	if units != nil {
		warm := 0
		for n, u := range units {
			if n == warm {
				warm += m.warmUnits(units[n:])
			}
			u.Index, u.Deferred = index, 0
			m.client, m.flushed = u.Client, u.Flushed
			took := m.startStopwatch()
			for i := range u.Ops {
				if m.interrupted() {
					u.Deferred = len(u.Ops) - i
					break
				}
				if i > 0 && i%knob.ParsedOps.Of(warmSteps) == 0 {
					m.warmOps(u.Ops[i:])
				}
				from := len(u.Reply.Buf)
				u.BeginReply(i)
				m.runOp(&u.Ops[i], u.Reply, u.waiterOf(i), seed, last)
				if u.Reply.Overflows(from) {
					u.Reply.Refuse(from, u.Ops[i].noReply())
				}
				took.done(u.Ops, i)
			}
			u.Stopped = m.ordering.stopped
		}
		m.client, m.flushed = 0, nil
		m.endEntry()
		return m.failure
	}
	m.steps.begin(body)
	m.steps.receipts = m.receipts
	defer m.steps.end() // Do not retain the entry's bytes.
	nobody := &resp.Writer{Discard: true}
	if m.foreign != nil {
		nobody.Heard = m.foreign.refused
	}
	logged := logRun{m: m, nobody: nobody, seed: *seed, last: last}
	for {
		ops, err := m.steps.next(knob.ParsedOps.Of(warmSteps))
		if err != nil {
			return fmt.Errorf("entry %d: %w", index, err)
		}
		if len(ops) == 0 {
			break
		}
		m.warmOps(ops)
		for i := range ops {
			if m.interrupted() {
				break
			}
			logged.run(&ops[i])
		}
	}
	logged.abort()
	m.endEntry()
	return m.failure
}

func (m *Machine) endEntry() {
	defer m.snapshots.endEntry()
	m.KeyLoans.endBorrowing()
	m.Staging().endEntry()
	m.endStep()
	m.Leases().endEntry()
	if m.captures.inUse() || len(m.catalog.Indexes) > 0 {
		m.Captures().endEntry()
	}
	Region{m}.makePieces()
	m.Waiting.review()
	m.Scripting.countFunctions()
}

// setClock makes subsequent key accesses record the machine's current time.
func (m *Machine) setClock() {
	m.access = accessAt(m.now, m.memory.Load())
	m.ks.Fresh = m.access.Fresh()
}

// runOp runs one operation of an entry, on the primary and on the other replicas alike. last is the
// index of the previous entry.
func (m *Machine) runOp(op *Op, reply *resp.Writer, w *Waiter, seed *Rand, last uint64) {
	op.Result = m.dispatch(op, reply, w, seed, last)
	m.endStep()
}

func (m *Machine) dispatch(op *Op, reply *resp.Writer, w *Waiter, seed *Rand, last uint64) Result {
	slot := op.Slot // Every replica knows that of a transaction, even if only its reads have keys.
	switch {
	case op.Raw != nil, m.ordering.stopped && op.Cmd != orderedCommand:
		return skip(op, reply)
	case op.Borrowed != nil:
		return m.KeyLoans.runBorrowing(op, reply, seed, last)
	case op.Tx == nil:
		slot = op.slot(m)
	// A transaction that writes needs the same test as on the other replicas, which know only the
	// index. One that only reads runs on this replica alone, and may check the watch itself.
	case op.Watch != nil && (op.Writes() && op.decided != last || !op.Writes() && !m.Waiting.WatchHolds(op.Watch, m.now)):
		reply.NullArray()
		return Result{}
	}
	// Ownership is checked once, before the first command, so that a transaction never stops halfway.
	if slot = m.unserved(slot, op.Across); slot >= 0 {
		if w != nil {
			w.found = true
		}
		return m.moved(reply, slot)
	}
	return m.runServed(op, reply, w, seed)
}

// runServed runs a command or transaction whose slots the shard serves.
func (m *Machine) runServed(op *Op, reply *resp.Writer, w *Waiter, seed *Rand) Result {
	if op.Tx != nil {
		return m.runTx(op, reply, seed)
	}
	if text, status := m.refusal(op); text != "" {
		reply.Error(text)
		if w != nil {
			w.found = true
		}
		return Result{Status: status}
	}
	if (op.reaches() || m.renamesLinked(op) || m.allowance > 0 && Wraps(op.Cmd)) && m.mayRollBack([]Op{*op}) {
		return m.runWithRollback(op, reply, func() Result { return m.runCmd(op, reply, w, seed) })
	}
	return m.runCmd(op, reply, w, seed)
}

func (m *Machine) runTx(op *Op, reply *resp.Writer, seed *Rand) Result {
	tx := op.Tx
	if m.runInternalTx(tx, reply, seed) {
		return Result{}
	}
	if text, status := m.refusal(op); text != "" {
		reply.Error(text)
		return Result{Status: status}
	}
	if m.allowance > 0 && !m.allows(m.writeNeeds(op)) {
		reply.Error(errTxNoMemory)
		return Result{Status: Refused}
	}
	if m.mayRollBack(tx) {
		return m.runWithRollback(op, reply, func() Result { return m.runSteps(tx, reply, seed) })
	}
	return m.runSteps(tx, reply, seed)
}

// runInternalTx runs a transaction that is not a client's, and reports whether tx is one.
func (m *Machine) runInternalTx(tx []Op, reply *resp.Writer, seed *Rand) bool {
	switch {
	case m.KeyLoans.lendingStep(tx, reply, seed), (Region{m}).run(tx, reply, seed):
	case streams(tx):
		m.runStream(tx, reply, seed)
	case moves(tx):
		m.Transfer.runInto(tx, reply, seed)
	default:
		return false
	}
	return true
}

// runSteps runs the commands of a transaction. Their own results do not count, because the others may
// have taken effect.
func (m *Machine) runSteps(tx []Op, reply *resp.Writer, seed *Rand) Result {
	m.inTx = true
	scope, mark, errors := &m.tx, len(reply.Buf), reply.Errors
	defer func() { m.inTx, *scope = false, txScope{} }()
	if onlyReads(tx) && m.level.Has(rules.ScriptKeys) {
		scope.wanted = &wantedKeys{queriesOnly: !m.Scripting.spread(false)}
	}
	reply.Array(len(tx))
	for i := range tx {
		if scope.seed != nil {
			seed = scope.seed
		}
		switch d := m.Scripting.dryRun; {
		case tx[i].Raw != nil:
			reply.Raw(tx[i].Raw)
		case m.KeyLoans.step.delegates(&tx[i]):
			m.skipDelegated(&tx[i], reply)
		case !m.savepoint.allows(tx[i].Cmd), d != nil && tx[i].Cmd.ACL&command.Scripting == 0 && !d.load(m, tx[i].Cmd, tx[i].Args, tx[i].DB):
			return Result{} // The reply is discarded.
		case m.writeRefusal != NoRefusal && m.refusesWrite(&tx[i]): // Only a script gets here.
			reply.Error(m.writeRefusal.replyInTx())
		default:
			m.runCmd(&tx[i], reply, nil, seed)
		}
	}
	if !scope.wanted.any() {
		return Result{}
	}
	reply.Rewind(mark, errors)
	return scope.wanted.request(reply)
}

func (m *Machine) runCmd(op *Op, reply *resp.Writer, w *Waiter, seed *Rand) Result {
	if op.Before != nil && m.savepoint != nil {
		m.savepoint.held.hold(0, op.Before) // Keep it in order with the operation's invalidations.
	} else {
		op.begin()
	}
	c := &m.frame
	// The fields are set one by one, because a literal would be built on the stack and copied.
	*c = frame{}
	c.bind(m, m.now, reply)
	c.Access, c.waiter = m.access, w
	if w != nil && w.set != nil && m.tracker != nil {
		defer m.Waiting.holdOwnChanges()()
	}
	c.begin(op)
	mark, errors := reply.Mark(), reply.Errors
	if op.Cmd.Write == nil {
		// A read must not advance the entry's generator, because other replicas run only the
		// writes.
		c.Random, c.Unlogged = seed.Fork(0x5bf03635), true
		m.silent = m.receipt != nil
		if op.Cmd.HasEstimate() && m.lacksRoom(op) { // Earlier writes may have changed its needs.
			c.Error(errNoReply)
		} else {
			c.readIfAllowed(op.Cmd)
		}
		if m.silent {
			m.silent, c.Hits, c.Misses = false, 0, 0 // The primary counts them.
		}
	} else {
		m.step++
		c.Random = *NewRand(seed.Uint64())
		if m.skip[Poison{Index: m.index, Step: m.step}] {
			c.decline(Panicked, errPoison)
		} else {
			m.writeIfAffordable(c, op.Cmd, op.Cmd, m.inTx)
		}
		m.ks.Settle()
	}
	result := c.result(mark, errors)
	m.Waiting.settle(c, op.Cmd)
	m.hits += c.Hits
	m.misses += c.Misses
	return result
}

// slot returns the hash slot of the command's first key. It returns -1 if there is no key, or if
// the machine has no set of owned slots. In cluster mode, the session has checked that all keys
// share the slot, unless Across lists several.
func (o *Op) slot(m *Machine) int {
	if m.owned == nil {
		return -1
	}
	if o.Slot > 0 {
		return o.Slot // The values 0 and -1 may mean that the slot is unknown.
	}
	var buf [8]int
	keys, _ := o.Cmd.AppendKeys(buf[:0], o.Args)
	if len(keys) == 0 {
		return -1
	}
	return int(hashslot.Of(o.Args[keys[0]]))
}

func (o *Op) begin() {
	if o.Before != nil {
		o.Before()
	}
}
