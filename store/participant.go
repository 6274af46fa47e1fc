package store

import (
	"cmp"
	"context"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/headroom"
	"github.com/quorate/quorate/internal/knob"
	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/slots/hashslot"
)

// Participant is a shard's side of cross-shard transactions (fsm/cross_shard.go, node/lending). It
// locks keys and sends ("lends") their values to a coordinating shard, which runs the commands in
// one entry. A write-back then stores the results and unlocks the keys. This type has both roles. A
// lock is identified by its number, which is the index of the entry that took it. Transactions must
// also pass the gate, which is closed during a slot handover and while one operation has locked all
// keys (gate.go). That operation's own transactions name its lock in Held, and may pass.
//
// The coordinating shard records each transaction that it has committed or aborted, so that none
// runs twice or after an abort. It drops the record when the transaction has timed out, by a
// logical clock that its primary advances through the log ("ticks"). It also keeps each write-back
// (a Debt) until the participant has it. With Debts, Loans and Outcome, the primaries can thus
// complete a transaction whose node has failed (node/lending/recover.go).
//
// Requests that need locked keys wait in participant_queue.go. An operation that releases a lock
// always enters the log, because its waiters could otherwise keep it out. Group embeds this type.
type Participant struct {
	shard        uint32
	state        *shardState
	primary      participantHost
	gate         *gate
	queue        *queue
	serveBlocked func() // wakes the proposer if a blocked client can be served
	onDebt       func() // see GroupOptions.OnDebt
	onWriteBack  func(node, id string, replies []byte)

	// replica is nil while the group is being opened, when entries and snapshots are already
	// applied.
	replica atomic.Pointer[Replica]

	open    atomic.Int64 // number of key locks
	allKeys atomic.Bool  // one of them covers all keys
	asking  atomic.Int64 // running calls of Lend
	loading atomic.Int64 // callers that are about to replace the state
	wake    chan struct{}
	queueForKeys

	debtMu      sync.Mutex               // guards writtenBack and marks
	writtenBack map[writeBackID]struct{} // completed write-backs that the state still lists
	marks       []mark
	opened      time.Time

	waitLimit time.Duration // lockWaitTimeout, except in tests
}

// participantHost is what a Participant needs from its Group.
type participantHost interface {
	proposer
	Confirm() error
	mayQueue(*fsm.Unit) (size int64, err error)
	awaitDelivery()
	beginHeld(holder uint64) (end func(), err error)
	WriteRefusal() fsm.WriteRefusal
}

// writeBackID identifies the write-back of a transaction to one participant.
type writeBackID struct {
	id     string
	lender uint32
}

// mark records when this process applied an entry that created key locks or pending write-backs.
type mark struct {
	index uint64
	at    time.Time
}

// maxTransferBytes limits the small values that a shard transfers for one transaction, because they
// must fit into one entry of the coordinating shard. A value that is not small is transferred in
// parts, each with an entry of its own (fsm/lending_large.go).
const maxTransferBytes = 64 << 20

// maxTransferMemory limits their size in memory, which may exceed their encoded size.
const maxTransferMemory = 2 * maxTransferBytes

// Lend locks all of the keys for a transaction, or none, and returns their values. It waits for
// earlier locks until ctx is done, and returns ErrLent if such a lock lasts too long. If watch is
// not nil, it must belong to this replica, and Lend returns ErrWatched if it is broken.
//
// After ErrUncertain, the keys may be locked. A transaction that already holds the lock gets the
// same result again.
func (l *Participant) Lend(ctx context.Context, tx fsm.Across, keys []fsm.NeededKey, watch *fsm.Watch) (lent fsm.Loan, err error) {
	lent, _, err = l.lend(tx, keys, watch, math.MaxInt, &queuePosition{ctx: ctx, locks: true, node: tx.Node})
	return lent, err
}

// LendNow is like Lend for a transaction that asks several shards at once. It returns ErrLent
// instead of waiting for another node's transaction. If the values take more than most bytes of
// memory, it locks nothing and returns their size, because the transaction should then restart with
// this shard as the coordinating one, which avoids transferring them.
func (l *Participant) LendNow(ctx context.Context, tx fsm.Across, keys []fsm.NeededKey, watch *fsm.Watch, most int) (lent fsm.Loan, large Large, err error) {
	return l.lend(tx, keys, watch, most, &queuePosition{ctx: ctx, locks: true, node: tx.Node, now: true})
}

func (l *Participant) lend(tx fsm.Across, keys []fsm.NeededKey, watch *fsm.Watch, most int, at *queuePosition) (lent fsm.Loan, large Large, err error) {
	slots := make([]uint16, len(keys))
	for i, k := range keys {
		slots[i] = hashslot.Of(k.Key)
	}
	if tx.Held != 0 {
		end, err := l.primary.beginHeld(tx.Held)
		if err != nil {
			return lent, large, err
		}
		defer end()
	}
	phase, open := l.gate.pass(slots, tx.Held, slices.ContainsFunc(keys, func(k fsm.NeededKey) bool { return k.Writes }))
	if c := l.gate.closed.Load(); !open && c != nil && c.held != 0 {
		return lent, large, ErrAllKeysLocked
	} else if !open {
		// Do not wait for a slot migration, which may itself be waiting for this transaction's
		// locks.
		return lent, large, ErrUnserved
	}
	defer l.gate.leave(phase)
	values, err := l.mayLock(keys, slots)
	switch {
	case err != nil:
		return lent, large, err
	case values.Bytes > most:
		return lent, values, nil
	case values.small > maxTransferMemory:
		return lent, large, ErrTooLarge
	}
	// Small values count twice, because they are copied into the answer.
	if need := int64(values.Bytes + values.kept + values.small); need >= headroom.Asking {
		if need += int64(values.Bytes-values.small) * (transferCopies() - 1); !headroom.Take(need) {
			return lent, large, ErrNoMemory
		}
		defer headroom.Give(need)
	}
	l.asking.Add(1)
	defer l.asking.Add(-1)
	u := &fsm.Unit{Ops: []fsm.Op{fsm.Lend(&tx, keys, watch)}, Reply: &resp.Writer{Proto: 2}, Client: tx.Client}
	if err := l.wait(at.ctx, u, at); err != nil {
		return lent, large, err
	}
	// Deliver this shard's keyspace events first, so that those which the coordinating shard sends
	// for the same keys cannot overtake them.
	l.primary.awaitDelivery()
	if len(u.Reply.Buf) > 0 { // a null reply: watched keys have changed
		return lent, large, ErrWatched
	}
	ok, writes := false, l.primary.WriteRefusal()
	l.state.View(func(m *fsm.Machine) {
		// The write-back may carry commands for this shard, which it cannot refuse after the
		// commit. It therefore reports now what it would refuse.
		refusals := func() fsm.Refusals {
			return fsm.Refusals{Writes: writes, Memory: m.OutOfMemory() || headroom.Low(0), Room: m.Reservable(reservableMemory())}
		}
		if lent, ok = m.KeyLoans.Prepare(tx.ID, keys, refusals); tx.WaitersBefore != 0 {
			lent.Awaited = m.Waiting.Waiters().AwaitedAmong(keys, tx.WaitersBefore)
		}
	})
	lent.Group = l.shard
	size := 0
	for i := range lent.Keys {
		if !lent.Keys[i].InParts() {
			size += len(lent.Keys[i].Value)
		}
	}
	switch {
	case !ok: // an earlier operation has closed the slot for a migration
		return lent, large, ErrUnserved
	case size > maxTransferBytes:
		return fsm.Loan{}, large, cmp.Or(l.TakeBack(tx.ID, 0, nil), ErrTooLarge)
	}
	return lent, large, nil
}

// Large gives the memory used by the values of some keys, and the index of the largest. A value
// "stays" if this shard sends only some of its elements, or none and runs the commands on it
// itself.
type Large struct {
	Bytes, Key int
	small      int // bytes of the values that are not transferred in parts
	kept       int // memory for the values that stay, which the other fields omit
}

// mayLock checks in advance whether the keys can be locked, and returns the size of their values.
func (l *Participant) mayLock(keys []fsm.NeededKey, slots []uint16) (values Large, err error) {
	if l.primary.Serving() == 0 {
		return values, ErrNotLeader
	}
	if l.loading.Load() > 0 || l.state.following.Load().Loading() {
		return values, ErrLoading
	}
	l.state.mu.RLock()
	defer l.state.mu.RUnlock()
	if l.state.unusable != nil {
		return values, l.state.unusable
	}
	if owned, _ := l.state.machine.Owned(); owned != nil && slices.ContainsFunc(slots, func(s uint16) bool { return !owned.Has(s) }) {
		return values, ErrUnserved
	}
	largest := 0
	for i, o := range l.state.machine.KeyLoans.Offers(keys) {
		if !o.Whole() {
			values.kept += o.Bytes
			continue
		}
		if values.Bytes += o.Bytes; o.Bytes > largest {
			largest, values.Key = o.Bytes, i
		}
		if !l.state.machine.KeyLoans.Travels(o.Entry) {
			values.small += o.Bytes
		}
	}
	return values, nil
}

// TakeBack releases a transaction's lock. If number matches the lock, it stores the changed values
// first. Duplicate and late calls have no effect.
func (l *Participant) TakeBack(id string, number uint64, changed []fsm.HeldKey) error {
	changed, err := l.stageLargeValues(&fsm.Across{ID: id}, 0, number, changed)
	if err != nil {
		return err
	}
	size := 0
	for i := range changed {
		if err := changed[i].Check(); err != nil {
			return err
		}
		size += len(changed[i].Key) + len(changed[i].Value)
	}
	if size > knob.WriteBackBytes.Of(returnBytes) {
		return l.takeParts(id, number, fsm.AppendHeldKeys(nil, changed))
	}
	return l.unlock(id, fsm.TakeBack(id, number, changed))
}

// unlock commits the last operation of a write-back, and passes on its replies. A write-back may
// carry commands to run here. If the transaction's node waits for it, the reply consists of their
// replies, followed by that node's ID as a bulk string. Otherwise, it is empty or an error.
func (l *Participant) unlock(id string, op fsm.Op) error {
	reply, err := l.always(op)
	switch {
	case err != nil || len(reply) == 0:
		return err
	case reply[0] == '-':
		return ErrUncertain // parts are missing
	case l.onWriteBack != nil:
		all := resp.Split(reply)
		node := all[len(all)-1]
		l.primary.awaitDelivery()
		l.onWriteBack(string(node[resp.HeadLen(node):len(node)-2]), id, reply[:len(reply)-len(node)])
	}
	return nil
}

// returnBytes is the size above which a write-back takes several entries. A transaction can make
// values arbitrarily large.
const returnBytes = 16 << 20

func (l *Participant) takeParts(id string, number uint64, all []byte) error {
	part := knob.WriteBackBytes.Of(returnBytes)
	for at := 0; at < len(all); at += part {
		if _, err := l.always(fsm.TakePart(id, number, at, all[at:min(at+part, len(all))])); err != nil {
			return err
		}
	}
	return l.unlock(id, fsm.TakeParts(id, number, len(all)))
}

// always commits an operation that bypasses key locks and the limits on queue size and disk space,
// and returns its reply.
func (l *Participant) always(op fsm.Op) ([]byte, error) {
	if l.primary.Serving() == 0 {
		return nil, ErrNotLeader
	}
	u := &fsm.Unit{Ops: []fsm.Op{op}, Reply: &resp.Writer{Proto: 2, Room: headroom.Fits}}
	if err := u.CheckLevel(l.state.level()); err != nil {
		return nil, err
	}
	err := l.queue.submit(u, int64(unitBytes(u)), &queuePosition{always: true})
	return u.Reply.Buf, err
}

// run runs a transaction for which this is the coordinating shard.
func (l *Participant) run(u *fsm.Unit) error {
	b := u.Borrowed()
	if l.primary.Serving() == 0 {
		return ErrNotLeader
	}
	if u.Reply == nil {
		u.Reply = &resp.Writer{Discard: true}
	}
	if l.loading.Load() > 0 {
		return ErrLoading
	}
	for i := range b.Loans {
		for j := range b.Loans[i].Keys {
			if err := b.Loans[i].Keys[j].Check(); err != nil {
				return err
			}
		}
	}
	// affords replaces an operation for which memory is lacking with an error reply (Raw). The
	// transaction is then aborted in the log, unless its batch can be retried in smaller parts.
	ops := slices.Clone(u.Ops)
	defer l.state.affords(u)()
	if i := slices.IndexFunc(u.Ops, func(op fsm.Op) bool { return op.Raw != nil }); i >= 0 {
		short := u.Ops[i].Raw
		copy(u.Ops, ops)
		if len(ops) > 1 {
			return ErrTooLarge // the operations may fit individually
		}
		if err := l.refuse(b, fsm.TxRan); err != nil || b.Outcome != fsm.TxRan {
			return err
		}
		u.Ops[0].Result = fsm.Result{Status: fsm.Refused}
		u.Reply.Raw(short) // an error reply, equivalent to a run without changes
		return nil
	}
	if err := l.stageTransferred(b); err == errRefused {
		return l.refuse(b, fsm.TxUnserved)
	} else if err != nil {
		return err
	}
	var slots []uint16
	l.state.View(func(*fsm.Machine) {
		for i := range u.Ops {
			slots = append(slots, u.Ops[i].OwnSlots()...)
		}
	})
	phase, open := l.gate.pass(slots, u.Held, slices.ContainsFunc(u.Ops, func(op fsm.Op) bool {
		op.Borrowed = nil // Recording the outcome changes no key.
		return op.Writes()
	}))
	if !open { // As in lend, waiting for the gate could deadlock.
		return l.refuse(b, fsm.TxUnserved)
	}
	defer l.gate.leave(phase)
	size, err := l.primary.mayQueue(u)
	if err != nil {
		return err
	}
	var at *queuePosition
	if b.Now {
		at = &queuePosition{now: true}
	}
	return l.queue.submit(u, size, at)
}

// refuse records in the log that a transaction will never run. It sets the given outcome, unless
// the transaction was already decided.
func (l *Participant) refuse(b *fsm.Borrowed, outcome fsm.Outcome) error {
	reply, err := l.always(fsm.Never(&b.Tx))
	if b.Outcome = fsm.TxOver; string(reply) == ":1\r\n" {
		b.Outcome = outcome
	}
	return err
}

// Ticks returns the coordinating shard's logical clock, confirmed by a majority. A transaction
// reads it before it takes its first lock, and times out a fixed number of ticks later.
func (l *Participant) Ticks() (ticks uint64, err error) {
	if err := l.primary.Confirm(); err != nil {
		return 0, err
	}
	l.state.View(func(m *fsm.Machine) { ticks = m.KeyLoans.Ticks() })
	return ticks, nil
}

// Outcome returns a transaction's pending write-back for one participant: the number of the lock
// with which it ran, and the changed keys. Number 0 means that there is none, and never will be.
//
// A participant asks for it when a lock has lasted too long. If the transaction is still undecided,
// Outcome aborts it in the log, so that the participant can safely unlock its keys.
func (l *Participant) Outcome(tx fsm.Across, lender uint32) (number uint64, changed []fsm.HeldKey, err error) {
	if err := l.primary.Confirm(); err != nil {
		return 0, nil, err
	}
	over := false
	look := func(m *fsm.Machine) {
		number, changed = m.KeyLoans.Owed(tx.ID, lender)
		over = m.KeyLoans.Over(&tx)
	}
	if l.state.View(look); number == 0 && !over {
		if _, err := l.always(fsm.Never(&tx)); err != nil {
			return 0, nil, err
		}
		l.state.View(look) // it may have run just before
	}
	l.primary.awaitDelivery() // see Debts
	return number, changed, nil
}

// Paid records that a write-back has completed. The next entry drops it from the state, at the
// latest with the next tick.
func (l *Participant) Paid(id string, lender uint32) {
	if l.primary.Serving() == 0 {
		return // the next primary repeats the write-back
	}
	l.debtMu.Lock()
	defer l.debtMu.Unlock()
	if l.writtenBack == nil {
		l.writtenBack = map[writeBackID]struct{}{}
	}
	l.writtenBack[writeBackID{id, lender}] = struct{}{}
	l.wakeLoop()
}

// completedWriteBacks returns the operations that drop completed write-backs. Every entry contains
// them until they are applied. If a failover loses them, the write-backs are repeated, which is
// harmless. The caller holds the shard's lock.
func (l *Participant) completedWriteBacks(m *fsm.Machine) (steps []fsm.Op) {
	l.debtMu.Lock()
	defer l.debtMu.Unlock()
	for p := range l.writtenBack {
		if number, _ := m.KeyLoans.Owed(p.id, p.lender); number != 0 {
			steps = append(steps, fsm.Paid(p.id, p.lender))
		} else {
			delete(l.writtenBack, p)
		}
	}
	return steps
}

// Debt is a pending write-back, with its age in this process.
type Debt struct {
	fsm.Debt
	Age time.Duration
}

// OpenLoan is a key lock, with its age in this process. The age tells recovery when to ask for the
// transaction's Outcome.
type OpenLoan struct {
	fsm.OpenLoan
	Age time.Duration
}

// Debts returns this shard's pending write-backs, oldest first.
func (l *Participant) Debts() (debts []Debt) {
	l.state.View(func(m *fsm.Machine) {
		m.KeyLoans.Debts(func(d fsm.Debt, since uint64) { debts = append(debts, Debt{d, l.age(since)}) })
	})
	if len(debts) > 0 {
		// Deliver this shard's keyspace events before the write-back, so that the participant's
		// later events for the same keys cannot overtake them.
		l.primary.awaitDelivery()
	}
	return debts
}

// Loans returns this shard's key locks, oldest first.
func (l *Participant) Loans() (loans []OpenLoan) {
	l.state.View(func(m *fsm.Machine) {
		m.KeyLoans.Loans(func(o fsm.OpenLoan) { loans = append(loans, OpenLoan{o, l.age(o.Number)}) })
	})
	return loans
}

// age returns the time since this process applied the entry at index, or since the group was opened
// if that entry has no mark.
func (l *Participant) age(index uint64) time.Duration {
	l.debtMu.Lock()
	defer l.debtMu.Unlock()
	at, found := slices.BinarySearchFunc(l.marks, index, func(m mark, index uint64) int { return int(m.index) - int(index) })
	if !found {
		return time.Since(l.opened)
	}
	return time.Since(l.marks[at].at)
}

// maxMarks limits the length of Participant.marks.
const maxMarks = 8192

// applied is called after an entry was applied or the state was replaced. The caller holds the
// shard's lock.
func (l *Participant) applied(m *fsm.Machine) {
	l.open.Store(int64(m.KeyLoans.Open()))
	l.allKeys.Store(m.KeyLoans.AllLocked() != 0)
	if l.waits.Load() > 0 {
		l.lookAgain()
	}
	if !m.KeyLoans.TakeMade() {
		return
	}
	l.debtMu.Lock()
	if len(l.marks) == knob.LockMarks.Of(maxMarks) {
		l.marks = slices.Delete(l.marks, 0, len(l.marks)/2)
	}
	l.marks = append(l.marks, mark{m.Index(), time.Now()})
	l.debtMu.Unlock()
	l.wakeLoop()
	if r := l.replica.Load(); l.onDebt != nil && r != nil && r.Serving() != 0 {
		l.onDebt()
	}
}

// wakeLoop wakes loop.
func (l *Participant) wakeLoop() {
	select {
	case l.wake <- struct{}{}:
	default:
	}
}

// tickEvery is the period of the logical clock by which records of transactions expire.
const tickEvery = time.Second

// loop advances the logical clock while there are records to expire, and rechecks the requests that
// wait for keys. It sleeps while there are neither.
func (l *Participant) loop(stopped <-chan struct{}) {
	for {
		select {
		case <-stopped:
			return
		case <-l.wake:
		}
		for ticked := time.Now(); l.busy(); {
			if !retry.SleepOrStop(context.Background(), stopped, tickEvery/4) {
				return
			}
			if l.waits.Load() > 0 {
				l.lookAgain()
			}
			if time.Since(ticked) >= tickEvery && l.forgets() {
				ticked = time.Now()
				_, _ = l.always(fsm.Tick()) // after an error, the next tick retries
			}
		}
	}
}

// forgets reports whether this replica is the primary and has records of transactions to drop.
func (l *Participant) forgets() (any bool) {
	if l.primary.Serving() == 0 {
		return false
	}
	l.debtMu.Lock()
	any = len(l.writtenBack) > 0
	l.debtMu.Unlock()
	l.state.View(func(m *fsm.Machine) { any = any || m.KeyLoans.Remembers() })
	return any
}

func (l *Participant) busy() (busy bool) {
	l.state.View(func(m *fsm.Machine) { busy = m.KeyLoans.Remembers() })
	return busy || l.waits.Load() > 0 || l.forgets()
}

// suspend prepares for replacing the state. It refuses new key locks and transactions until resume
// is called, and waits until no key is locked. After an error, nothing is suspended.
func (l *Participant) suspend() (resume func(), err error) {
	l.loading.Add(1)
	for began := time.Now(); l.open.Load()+l.asking.Load() > 0; time.Sleep(time.Millisecond) {
		if l.primary.Serving() == 0 || time.Since(began) > l.waitLimit {
			l.loading.Add(-1)
			return nil, ErrLent
		}
	}
	return func() { l.loading.Add(-1) }, nil
}
