package lending

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/headroom"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/store"
)

// This file drives a cross-shard transaction from the client's node. The transaction runs in the
// log of its coordinating shard, which is its highest-numbered shard or the one with large values
// (large.go). The other shards are participants.
//
//  1. The participants lock their keys and send the values (locks.go). All are asked at once, and
//     refuse if another node's transaction needs the keys, because waiting while holding other
//     locks could deadlock. After a refusal, the locks are requested in order; see lockOrder.
//  2. The coordinating shard runs the transaction in one entry, which is the commit point.
//  3. That shard's primary writes the results back, which unlocks the keys (recover.go).
//
// Every attempt has a new ID, because a shard that has rejected an ID rejects it permanently.
//
// A transaction's keys in one shard are a part. A participant's response to a lock request is a
// loan (fsm.Loan), which has the values and the log index of the lock.
//
// Transactions that need the same keys take these steps together, as the members of a batch
// (batches.go). A member is normally one transaction (fsm.Unit), but has several if a client has
// pipelined scripts (pipeline.go). Unit.Held is non-zero if the transaction holds the lock on all
// keys, which keeps all other clients out of every shard for commands such as FLUSHALL.

// maxValues limits the bytes of transferred values on this node. A transaction fails with
// store.ErrOverloaded if the others already hold more. It also caps each budget for reads.
const maxValues = 1 << 30

// transact runs an operation under key locks, and retries after transient errors.
func (l *Coordinator) transact(s *operation) error {
	release, ok := l.reserveKeys(s, lockingCost)
	if !ok {
		return nil
	}
	defer release()
	counted, turn := false, backlogTurn{l: l}
	defer turn.end()
	err := l.retryUntil(s.Budget, func() (time.Duration, error) {
		waited, err := l.attempt(s)
		switch {
		// The values that earlier transactions are copying take too much memory. Those that fail
		// for this reason retry one at a time.
		case err == errBacklog:
			err = turn.await(s)
		case s.Held != 0 && (errors.Is(err, store.ErrNotLeader) || errors.Is(err, store.ErrNoQuorum)):
			err = errLockLost
		// A shard is handing over slots, or all its keys are locked. Each retry locks keys in the
		// other shards, so the rejected transactions share one rate of retries (pacing.go).
		case s.Held == 0 && errors.Is(err, store.ErrUnserved):
			if !counted {
				l.rejected.enter()
			}
			counted = true
			l.rejected.pause(l.n.Stopping())
		}
		return waited, err
	})
	if counted {
		l.rejected.leave()
	}
	if err == errLockLost {
		return store.ErrNotLeader
	}
	if errors.Is(err, store.ErrWatched) {
		s.Reply.NullArray()
		return nil
	}
	return err
}

// errLockLost ends the retries of a transaction under the lock on all keys. The caller must acquire
// that lock again.
var errLockLost = errors.New("the lock on all keys has ended")

func newID() string { return fmt.Sprintf("%016x%016x", rand.Uint64(), rand.Uint64()) }

// attempt tries an operation once, as part of a batch. It returns the time spent waiting for other
// transactions.
func (l *Coordinator) attempt(s *operation) (waited time.Duration, err error) {
	by := l.n.Map()
	l.trim(s) // Leaves the pipelined scripts that should run separately to a later call.
	parts, err := l.partsOf(s)
	// A command can use linked keys, which it does not name: a write to a time series also updates
	// the destinations of its compaction rules. Lock those that earlier transactions have found.
	if s.linked == nil {
		if s.link(l.links.foresee(parts)); s.linked != nil {
			parts, err = l.partsOf(s)
		}
	}
	if err != nil {
		return 0, err
	}
	if len(parts) < 2 {
		return 0, l.runInOneShard(s.Unit, parts)
	}
	m := l.newMember(s, parts, by)
	// The member's turn comes when it must run a batch as its leader, or when another leader has
	// finished the batch that it is in.
	l.batcher.enter(m)
	select {
	case <-m.turn:
	case <-l.n.Stopping():
		if l.batcher.withdraw(m) {
			return 0, store.ErrClosed
		}
		<-m.turn // The batch's leader also notices the shutdown.
	}
	if b := l.batcher.ledBy(m); b != nil {
		l.lead(b)
		l.batcher.leave(b)
	}
	return m.waited, m.err
}

// lead runs a batch and records each member's result.
func (l *Coordinator) lead(b *batch) {
	if b.members[0].s.Held == 0 { // Never delay a transaction for which all other clients wait.
		defer l.admit()()
		b.began = time.Now()
	}
	members := b.connected()
	if len(members) == 0 {
		return
	}
	waited, err := time.Duration(0), error(nil)
	parts := members[0].parts
	if len(members) > 1 || members[0].delayed { // watched keys may have changed meanwhile
		parts, err = l.partsOfAll(members)
	}
	if now := l.n.Map(); slices.ContainsFunc(members, func(m *member) bool { return m.slotMap != now }) {
		err = errRetry // Slots may have moved, so the batch may have claimed the wrong keys.
	}
	if err == nil {
		waited, err = l.runBatch(b, members, parts)
	}
	for _, m := range members {
		m.waited = b.began.Sub(m.arrived) + waited
		if m.err = cmp.Or(err, m.err); m.err == store.ErrUncertain && !m.s.Ops[0].Writes() {
			m.err = errRetry
		}
		if (len(members) > 1 || m.s.pipelined()) && (errors.Is(m.err, store.ErrTooLarge) || errors.As(m.err, new(*rules.NeededError))) {
			m.s.alone, m.err = true, errRetry // Another transaction may have caused the error.
		}
	}
}

// errRefused means that a shard refused a transaction because it may not wait there for locked
// keys.
var errRefused = errors.New("other transactions are using the keys")

// maxRefusals limits the retries in the shard that has the large values. After that, the
// transaction runs in its highest shard, where it may wait for locks, even if the values must be
// transferred.
const maxRefusals = 20

// runBatch locks the keys of a batch and runs it. After a refusal, it retries, with a stricter
// lockOrder if the highest shard coordinates. It returns the time spent waiting for locks.
func (l *Coordinator) runBatch(b *batch, members []*member, parts []part) (waited time.Duration, err error) {
	to, highest := b.coordinating, parts[len(parts)-1].group
	// The clients with keys in the chosen shard may have disconnected.
	if !slices.ContainsFunc(parts, func(p part) bool { return p.group == to.group }) {
		to = coordinatingShard{group: highest}
	}
	in := allAtOnce
	switch {
	case members[0].s.lockInOrder || !l.n.Map().Level.Has(rules.LendsAtOnce):
		in = oneByOne
	case b.contendedFor > 0 && to.group == highest:
		in = lowestFirst
	}
	for tries := 0; ; tries++ {
		begun := time.Now()
		took, err := l.lockAndRun(members, parts, to, in)
		if err != errRefused {
			return waited + took, err
		}
		waited += time.Since(begun)
		switch {
		case to.group == highest:
			in++
			b.contendedFor = contendedBatches
		case tries == maxRefusals:
			members[0].s.lockInOrder = true
			return waited, errRetry
		default:
			time.Sleep(time.Duration(rand.Int64N(int64(retryAfter))))
		}
	}
}

// lockAndRun makes one attempt with a new transaction ID: it locks the participants' keys, and runs
// the members in the coordinating shard.
func (l *Coordinator) lockAndRun(members []*member, parts []part, to coordinatingShard, in lockOrder) (waited time.Duration, err error) {
	// The transaction's deadline is measured from this reading of the coordinating shard's logical
	// clock. That shard rejects older transactions, so it need not remember IDs forever (ticks.go).
	tick, err := l.tick(to.group)
	if err != nil {
		return 0, err
	}
	tx := fsm.Across{ID: newID(), Node: l.n.ID(), Home: to.group, Tick: tick, Held: members[0].s.Held}
	// Client exempts the writer from its own invalidations (CLIENT TRACKING NOLOOP). A batch with
	// several members names no client, because one may have cached a key that another changes.
	if len(members) == 1 {
		tx.Client = members[0].s.Client
	}
	l.begin(tx.ID)
	defer l.end(tx.ID)
	r := prepared{tx: tx, members: members}
	for i := range parts {
		// A pipeline yields to the clients that blocked on its keys, as with BLPOP, before this
		// index of the shard's log.
		parts[i].waitersBefore = waitersBefore(members, parts[i].group)
		if parts[i].group == to.group {
			r.coordinating = &parts[i]
		} else {
			r.participants = append(r.participants, parts[i])
		}
	}
	// If no large values are known yet, let a participant that has some report them, so that it can
	// coordinate the next attempt.
	for i := 0; in == allAtOnce && to.bytes == 0 && i < len(r.participants); i++ {
		r.participants[i].keys = transferAll(r.participants[i].keys)
	}
	began := time.Now()
	loans, waited, err := l.lockAll(tx, r.participants, to, in)
	size := int64(0)
	for i := range loans {
		size += sizeOf(loans[i].Keys)
		l.large.learn(&loans[i], r.participants[i].keys)
	}
	defer l.values.Add(-size)
	if l.values.Add(size) > maxValues+size && err == nil {
		l.abortLocks(tx, r.participants)
		return 0, store.ErrOverloaded
	}
	if err != nil {
		return waited, err
	}
	// If a participant has reported linked keys that are not locked, start again with them.
	if l.learnLinks(members, loans) {
		l.abortLocks(tx, r.participants)
		return waited, errRetryNow
	}
	for _, m := range members {
		m.s.noteLocked()
	}
	// The values that running transactions copy share a budget.
	own := size + copiedInPlace(loans, r.participants)
	defer l.copying.Add(-own)
	if l.copying.Add(own)-own > headroom.Allowance()/copyBudgetDivisor && own > negligibleCopy {
		l.abortLocks(tx, r.participants)
		return waited, errBacklog
	}
	r.loans, r.noWait = loans, to.group != parts[len(parts)-1].group
	sent := time.Now() // The coordinating shard, too, may wait for locks before it refuses.
	// Large transfers are counted and named in the slow log, because a hash tag would avoid them.
	var values []fsm.HeldKey
	for i := 0; size > int64(l.large.threshold) && i < len(loans); i++ {
		values = append(values, loans[i].Keys...)
	}
	err = l.commit(&r)
	l.noteTransfers(unitsOf(members), values, began)
	return waited + max(0, time.Since(sent)-maxChargedWait), err
}

// runInOneShard runs an operation whose keys are now in one shard, because slots have moved. An
// operation without keys has invalid arguments, which any shard can report.
func (l *Coordinator) runInOneShard(u *fsm.Unit, parts []part) error {
	if len(parts) == 1 {
		return l.n.Shard(parts[0].group).Do(u)
	}
	for _, id := range l.n.Map().GroupIDs() {
		return l.n.Shard(id).Do(u)
	}
	return store.ErrNotLeader
}

func sizeOf(keys []fsm.HeldKey) (n int64) {
	for i := range keys {
		n += int64(len(keys[i].Key) + len(keys[i].Value) + 64)
	}
	return n
}

// begin registers a transaction as in progress, until end is called.
func (l *Coordinator) begin(id string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.ours[id] = struct{}{}
}

func (l *Coordinator) end(id string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.ours, id)
}

// isOurs reports whether this node is still driving a transaction. Recovery asks that before it
// resolves an old lock.
func (l *Coordinator) isOurs(id string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	_, there := l.ours[id]
	return there
}

// prepared is a batch that holds its locks at all participants.
type prepared struct {
	tx           fsm.Across
	members      []*member
	coordinating *part
	participants []part
	loans        []fsm.Loan
	noWait       bool // the coordinating shard is not the highest; see fsm.Borrowed.Now
}

// commit runs a batch in the coordinating shard, which alone decides the outcome. An error applies
// to all members, and means that none has run, unless it is store.ErrUncertain.
func (l *Coordinator) commit(r *prepared) error {
	units := unitsOf(r.members)
	marks := make([]fsm.ReplyMark, len(units))
	for i, u := range units {
		marks[i] = u.Mark()
	}
	// An operation that may use undeclared keys could write a key that is locked only for reading,
	// or read one whose value was not sent. The modes let the coordinating shard detect that.
	undeclared := func(u *fsm.Unit) bool { return u.Ops[0].Reaches() || u.WritesLinks() }
	if l.n.Map().Level.Has(rules.KeyModes) && slices.ContainsFunc(units, undeclared) {
		for i := range r.loans {
			fsm.SetModes(r.loans[i].Keys, r.participants[i].keys)
		}
	}
	// This is runUnits, but it also waits for the replies of commands that the participants run
	// after the commit, on large values that they have not sent.
	outcomes, err := l.runDelegating(r, units)
	first := 0 // A member is sent again as a whole unless its first unit has run.
	for _, m := range r.members {
		for i, u := range m.s.units() {
			if err != nil || outcomes[0] != fsm.TxRan || outcomes[first] != fsm.TxRan || outcomes[first+i] != fsm.TxRan {
				u.Rewind(marks[first+i])
			}
		}
		first += len(m.s.units())
	}
	if err != nil || outcomes[0] != fsm.TxRan {
		return l.notRun(r, outcomes, err)
	}
	if len(outcomes) == 1 && units[0].Ops[0].Result.Status == fsm.Refused {
		l.resolveLocks(r.tx, r.participants)
	}
	for i := range r.loans {
		// Deliver the CLIENT TRACKING invalidations for the locked keys. If that fails, all keys
		// count as changed.
		_ = l.n.Subscribe(r.loans[i].Group)
	}
	for _, m := range r.members {
		switch outcomes[0] {
		case fsm.TxRan:
		case fsm.TxAgain:
			m.err = errRetryNow
		default:
			m.err = errRetry
		}
		m.s.noteLoans(r.loans) // A pipeline needs the indexes of its locks for waitersBefore.
		outcomes = outcomes[len(m.s.units()):]
	}
	return nil
}

// runUnits sends the units to the coordinating shard and returns their outcomes.
func (l *Coordinator) runUnits(r *prepared, units []*fsm.Unit) ([]fsm.Outcome, error) {
	home, b := l.n.Shard(r.tx.Home), fsm.Borrowed{Tx: r.tx, Loans: r.loans, Now: r.noWait}
	if len(units) > 1 {
		b.Tx.WaitersBefore, b.Awaited = r.coordinating.waitersBefore, awaitedAt(r.loans)
		all := fsm.Together(units, b)
		err := home.Do(all)
		return all.Apart(units), err
	}
	u := r.members[0].s.Unit
	op, watch := &u.Ops[0], u.Ops[0].Watch
	if r.coordinating.watch == nil {
		op.Watch = nil
	}
	op.Borrowed = &b
	err := home.Do(u)
	op.Borrowed, op.Watch = nil, watch
	return []fsm.Outcome{b.Outcome}, err
}

// notRun handles a batch that the coordinating shard did not report as run. If the batch may have
// run, it returns store.ErrUncertain. Otherwise it releases the locks and returns the cause.
func (l *Coordinator) notRun(r *prepared, outcomes []fsm.Outcome, err error) error {
	// A batch from a read-only replica counts as a read, so its request may have been sent twice.
	repeated := slices.ContainsFunc(r.members, func(m *member) bool { return m.s.ReadOnly })
	switch {
	case err == nil && outcomes[0] == fsm.TxOver && !repeated:
		// Recovery has aborted it while this node was silent. No earlier attempt can have committed,
		// because a write is repeated only if it was not executed.
		l.ticks.forget(r.tx.Home)
		l.resolveLocks(r.tx, r.participants)
		return errRetry
	case errors.Is(err, store.ErrUncertain), err == nil && (outcomes[0] == fsm.TxUnknown || outcomes[0] == fsm.TxOver):
		l.ticks.forget(r.tx.Home)
		if !l.neverRan(r.tx, &r.loans[0]) {
			return store.ErrUncertain
		}
		err = errRetry
	case r.noWait && errors.Is(err, store.ErrLent):
		err = errRefused
	case err != nil: // The coordinating shard did not accept the request.
		l.ticks.forget(r.tx.Home)
	case outcomes[0] == fsm.TxAgain:
		err = errBacklog
	case outcomes[0] == fsm.TxChanged:
		err = store.ErrWatched
	case outcomes[0] == fsm.TxUnserved:
		err = store.ErrUnserved
	}
	l.abortLocks(r.tx, r.participants)
	return err
}

// abortLocks releases the granted or pending locks of a transaction that will never run. It does
// not wait, because a participant that misses the message resolves the lock itself (recover.go).
func (l *Coordinator) abortLocks(tx fsm.Across, from []part) {
	for i := range from {
		group := from[i].group
		l.n.Spawn(func() { _ = l.takeBack(group, tx.ID, 0, nil) })
	}
}

// resolveLocks asks the coordinating shard for a transaction's outcome, and passes it to the
// participants. If that shard refused the transaction for lack of memory, it has no write-backs, so
// the keys would otherwise stay locked until recovery.
func (l *Coordinator) resolveLocks(tx fsm.Across, lenders []part) {
	for i := range lenders {
		group := lenders[i].group
		l.n.Spawn(func() {
			if number, changed, err := l.outcome(tx, group); err == nil {
				_ = l.takeBack(group, tx.ID, number, changed) // Recovery handles a failure.
			}
		})
	}
}

// neverRan reports whether a transaction with an uncertain result has not run and never will. It is
// not enough that the coordinating shard has no pending write-back, because that is also true after
// the write-back has completed. The participant must also still hold the lock.
func (l *Coordinator) neverRan(tx fsm.Across, loan *fsm.Loan) (never bool) {
	_ = l.retryUntil(nil, func() (time.Duration, error) {
		number, _, err := l.outcome(tx, loan.Group)
		if err != nil || number != 0 {
			return 0, readError(err)
		}
		never, err = l.isOpen(loan.Group, tx.ID, loan.Number)
		return 0, readError(err)
	})
	return never
}
