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
	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/slots/hashslot"
)

// Participant is the group's part in transactions over several groups (fsm/across.go): it lends keys, and runs transactions whose home it
// is. Package node/lending coordinates them. Its methods are the group's.
//
// Who needs lent keys waits in lending_queue.go. What ends a loan is taken into the log whatever the state of the group: the commands
// that wait for it would otherwise stand in its way.
type Participant struct {
	shard        uint32
	state        *shardState
	primary      participantHost
	gate         *gate
	queue        *queue
	serveBlocked func() // wakes the proposer if a blocked client can be served
	onDebt       func() // see GroupOptions.OnDebt

	replica atomic.Pointer[Replica] // nil while the group is being opened, when entries and snapshots are already applied

	open    atomic.Int64 // loans
	asking  atomic.Int64 // calls of Lend
	loading atomic.Int64 // others that are about to replace the state
	wake    chan struct{}
	queueForKeys

	debtMu sync.Mutex           // guards repaid and marks
	repaid map[payment]struct{} // what home may forget
	marks  []mark
	opened time.Time

	waitLimit time.Duration // mostWaiting but in tests
}

// participantHost is what a Participant needs from its Group.
type participantHost interface {
	proposer
	Confirm() error
	mayQueue(*fsm.Unit) (size int64, err error)
	awaitDelivery()
}

// payment is what a home owed to a lender.
type payment struct {
	id     string
	lender uint32
}

// mark is when this process has applied an entry with new loans or debts.
type mark struct {
	index uint64
	at    time.Time
}

// maxLoanBytes bounds the small values that a group lends to one transaction: they are in one entry of the home.
const maxLoanBytes = 64 << 20

// maxLoanMemory is the same as memory, of which values may take more than what is sent.
const maxLoanMemory = 2 * maxLoanBytes

// Lend lends keys to a transaction, all of them or none, and returns them with their values. It waits its turn until nobody else has
// them; ctx ends that, or ErrLent, if another loan of the keys doesn't end. watch, if not nil, is one that this replica holds: ErrWatched if it doesn't hold any more.
//
// After ErrUncertain the keys may be lent. A transaction that has the loan already gets the same again.
func (l *Participant) Lend(ctx context.Context, tx fsm.Across, keys []fsm.NeededKey, watch *fsm.Watch) (lent fsm.Loan, err error) {
	lent, _, err = l.lend(tx, keys, watch, math.MaxInt, &queuePosition{ctx: ctx, lends: true, node: tx.Node})
	return lent, err
}

// LendNow is Lend for a transaction that asks several groups at the same time: ErrLent if it would have to wait for transactions of other nodes. And if the
// values take more than most bytes of memory it lends nothing, and says how many they take: the transaction had better run here.
func (l *Participant) LendNow(ctx context.Context, tx fsm.Across, keys []fsm.NeededKey, watch *fsm.Watch, most int) (lent fsm.Loan, large Large, err error) {
	return l.lend(tx, keys, watch, most, &queuePosition{ctx: ctx, lends: true, node: tx.Node, now: true})
}

func (l *Participant) lend(tx fsm.Across, keys []fsm.NeededKey, watch *fsm.Watch, most int, at *queuePosition) (lent fsm.Loan, large Large, err error) {
	slots := make([]uint16, len(keys))
	for i, k := range keys {
		slots[i] = hashslot.Of(k.Key)
	}
	phase, open := l.gate.pass(slots, tx.Held)
	if !open {
		return lent, large, ErrUnserved // it doesn't wait for slots on the move: who moves them may wait for what it has borrowed
	}
	defer l.gate.leave(phase)
	values, err := l.mayLend(keys, slots)
	switch {
	case err != nil:
		return lent, large, err
	case values.Bytes > most:
		return lent, values, nil
	case values.small > maxLoanMemory: // in memory it may be more than what is sent
		return lent, large, ErrTooLarge
	}
	if need := int64(values.Bytes - values.small); need >= headroom.Asking {
		if !headroom.Take(need) {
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
	l.primary.awaitDelivery() // the keys' next events come from the coordinating shard
	if len(u.Reply.Buf) > 0 { // the null of a transaction whose watched keys have changed
		return lent, large, ErrWatched
	}
	ok := false
	l.state.View(func(m *fsm.Machine) { lent, ok = m.KeyLoans.Loan(tx.ID, keys) })
	lent.Group = l.shard
	size := 0
	for i := range lent.Keys {
		if !lent.Keys[i].InParts() {
			size += len(lent.Keys[i].Value)
		}
	}
	switch {
	case !ok: // a seal was in front
		return lent, large, ErrUnserved
	case size > maxLoanBytes:
		return fsm.Loan{}, large, cmp.Or(l.TakeBack(tx.ID, 0, nil), ErrTooLarge)
	}
	return lent, large, nil
}

// Large is how much memory the values of keys take, and which of the keys has the largest.
type Large struct {
	Bytes, Key int
	small      int // bytes of those that don't go in parts
}

// mayLend looks beforehand whether a loan makes sense, and returns how large the values are.
func (l *Participant) mayLend(keys []fsm.NeededKey, slots []uint16) (values Large, err error) {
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
	for i, k := range keys {
		if e := l.state.machine.Keyspace().DB(k.DB).Find(slots[i], k.Key); e != nil && !k.NoValue {
			n := e.MemUsage()
			if values.Bytes += n; n > largest {
				largest, values.Key = n, i
			}
			if !l.state.machine.KeyLoans.Travels(e) {
				values.small += n
			}
		}
	}
	return values, nil
}

// TakeBack ends a loan: with the values that the transaction has left behind if number is the loan's, else unchanged. What comes twice or late
// changes nothing.
func (l *Participant) TakeBack(id string, number uint64, changed []fsm.HeldKey) error {
	changed, err := l.bring(&fsm.Across{ID: id}, 0, number, changed)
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
	if size > returnBytes {
		return l.takeParts(id, number, fsm.AppendHeldKeys(nil, changed))
	}
	reply, err := l.always(fsm.TakeBack(id, number, changed))
	if err == nil && len(reply) > 0 {
		return ErrUncertain // parts are missing
	}
	return err
}

// returnBytes is the size above which values come back in several entries: a transaction can make them as large as it likes.
const returnBytes = 16 << 20

func (l *Participant) takeParts(id string, number uint64, all []byte) error {
	for at := 0; at < len(all); at += returnBytes {
		if _, err := l.always(fsm.TakePart(id, number, at, all[at:min(at+returnBytes, len(all))])); err != nil {
			return err
		}
	}
	reply, err := l.always(fsm.TakeParts(id, number, len(all)))
	if err == nil && len(reply) > 0 {
		return ErrUncertain // parts are missing
	}
	return err
}

// always puts a step into the log that nothing may hold up, and returns its reply.
func (l *Participant) always(op fsm.Op) ([]byte, error) {
	if l.primary.Serving() == 0 {
		return nil, ErrNotLeader
	}
	u := &fsm.Unit{Ops: []fsm.Op{op}, Reply: &resp.Writer{Proto: 2}}
	if err := u.CheckLevel(l.state.level()); err != nil {
		return nil, err
	}
	err := l.queue.submit(u, int64(unitBytes(u)), &queuePosition{always: true})
	return u.Reply.Buf, err
}

// run runs a transaction whose home this is.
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
	ops := slices.Clone(u.Ops)
	defer l.state.affords(u)()
	if i := slices.IndexFunc(u.Ops, func(op fsm.Op) bool { return op.Raw != nil }); i >= 0 {
		short := u.Ops[i].Raw
		copy(u.Ops, ops)
		if len(ops) > 1 {
			return ErrTooLarge // each by itself may find room
		}
		if err := l.refuse(b, fsm.TxRan); err != nil || b.Outcome != fsm.TxRan {
			return err
		}
		u.Reply.Raw(short) // an error, which is as good as a run that has changed nothing
		return nil
	}
	if err := l.bringLoans(b); err == errRefused {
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
	phase, open := l.gate.pass(slots, u.Held)
	if !open { // see Lend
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

// refuse has home remember that a transaction won't run. Its outcome is the given one, unless it was known before.
func (l *Participant) refuse(b *fsm.Borrowed, outcome fsm.Outcome) error {
	reply, err := l.always(fsm.Never(&b.Tx))
	if b.Outcome = fsm.TxOver; string(reply) == ":1\r\n" {
		b.Outcome = outcome
	}
	return err
}

// Ticks returns home's counter, confirmed by a majority: a transaction has it from before its first loan.
func (l *Participant) Ticks() (ticks uint64, err error) {
	if err := l.primary.Confirm(); err != nil {
		return 0, err
	}
	l.state.View(func(m *fsm.Machine) { ticks = m.KeyLoans.Ticks() })
	return ticks, nil
}

// Outcome says what became of a transaction at its home for one lender: the number of the loan that ran and the changed keys; 0: it hasn't run with
// a loan of that lender that is still owed, and never will.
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

// Paid notes that a lender has its keys back: home forgets them in an entry that it makes anyway, at the latest with the next tick.
func (l *Participant) Paid(id string, lender uint32) {
	if l.primary.Serving() == 0 {
		return // the next leader offers the keys once more
	}
	l.debtMu.Lock()
	defer l.debtMu.Unlock()
	if l.repaid == nil {
		l.repaid = map[payment]struct{}{}
	}
	l.repaid[payment{id, lender}] = struct{}{}
	l.rouse()
}

// payments returns the steps by which home forgets what is paid. Until they are applied they are in each entry; if they are lost with the
// leader, lenders get their keys once more, which changes nothing. The caller holds g.mu.
func (l *Participant) payments(m *fsm.Machine) (steps []fsm.Op) {
	l.debtMu.Lock()
	defer l.debtMu.Unlock()
	for p := range l.repaid {
		if number, _ := m.KeyLoans.Owed(p.id, p.lender); number != 0 {
			steps = append(steps, fsm.Paid(p.id, p.lender))
		} else {
			delete(l.repaid, p)
		}
	}
	return steps
}

// Debt is the new values of keys that a home has for a lender, and for how long in this process.
type Debt struct {
	fsm.Debt
	Age time.Duration
}

// OpenLoan is a loan whose keys aren't back, and for how long in this process.
type OpenLoan struct {
	fsm.OpenLoan
	Age time.Duration
}

// Debts returns what this group owes as a home, oldest first.
func (l *Participant) Debts() (debts []Debt) {
	l.state.View(func(m *fsm.Machine) {
		m.KeyLoans.Debts(func(d fsm.Debt, since uint64) { debts = append(debts, Debt{d, l.age(since)}) })
	})
	if len(debts) > 0 {
		l.primary.awaitDelivery() // once the keys are back, their next events come from the participant
	}
	return debts
}

// Loans returns what this group has lent, oldest first.
func (l *Participant) Loans() (loans []OpenLoan) {
	l.state.View(func(m *fsm.Machine) {
		m.KeyLoans.Loans(func(o fsm.OpenLoan) { loans = append(loans, OpenLoan{o, l.age(o.Number)}) })
	})
	return loans
}

// age returns how long ago this process has applied an entry with new loans or debts, or was started.
func (l *Participant) age(index uint64) time.Duration {
	l.debtMu.Lock()
	defer l.debtMu.Unlock()
	at, found := slices.BinarySearchFunc(l.marks, index, func(m mark, index uint64) int { return int(m.index) - int(index) })
	if !found {
		return time.Since(l.opened)
	}
	return time.Since(l.marks[at].at)
}

// mostMarks is how many entries are remembered for the ages of what they have made.
const mostMarks = 8192

// applied notes what an entry, or another state, has changed. The caller holds g.mu.
func (l *Participant) applied(m *fsm.Machine) {
	l.open.Store(int64(m.KeyLoans.Open()))
	if l.waits.Load() > 0 {
		l.lookAgain()
	}
	if !m.KeyLoans.TakeMade() {
		return
	}
	l.debtMu.Lock()
	if len(l.marks) == mostMarks {
		l.marks = slices.Delete(l.marks, 0, mostMarks/2)
	}
	l.marks = append(l.marks, mark{m.Index(), time.Now()})
	l.debtMu.Unlock()
	l.rouse()
	if r := l.replica.Load(); l.onDebt != nil && r != nil && r.Serving() != 0 {
		l.onDebt()
	}
}

// rouse has loop look after things.
func (l *Participant) rouse() {
	select {
	case l.wake <- struct{}{}:
	default:
	}
}

// tickEvery is how often the time passes by which home remembers transactions.
const tickEvery = time.Second

// loop lets time pass where home has something to forget, and looks after those who wait for keys. It sleeps where there is neither.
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
				_, _ = l.always(fsm.Tick()) // else the next one
			}
		}
	}
}

// forgets reports whether this replica leads a home that has something to forget.
func (l *Participant) forgets() (any bool) {
	if l.primary.Serving() == 0 {
		return false
	}
	l.debtMu.Lock()
	any = len(l.repaid) > 0
	l.debtMu.Unlock()
	l.state.View(func(m *fsm.Machine) { any = any || m.KeyLoans.Remembers() })
	return any
}

func (l *Participant) busy() (busy bool) {
	l.state.View(func(m *fsm.Machine) { busy = m.KeyLoans.Remembers() })
	return busy || l.waits.Load() > 0 || l.forgets()
}

// suspend refuses new loans and transactions until resume is called, and returns when none of the group's keys is lent: the state is about to be
// replaced by another one. After an error nothing is refused.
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
