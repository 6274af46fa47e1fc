package lending

import (
	"maps"
	"sync"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/knob"
	"github.com/quorate/quorate/internal/wire"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/store"
)

// A cross-shard transaction locks keys in its participating shards, and commits in its coordinating
// shard (Home). The keys stay locked until that shard sends their new values in a write-back, or
// the transaction is known to be aborted.
//
// This file completes transactions without relying on the client's node, because that node and any
// primary may fail at any time. A shard's primary sends its pending write-backs (Debts) until the
// participants acknowledge them. It also finds out the outcome for each old key lock (Loans).
// Nothing runs for a shard that has neither.

const (
	oldLockAge       = time.Second            // age at which a lock's outcome is queried
	lockScanInterval = 250 * time.Millisecond // pause between scans for old locks
	writeBackRetry   = 50 * time.Millisecond  // pause after a failed write-back
	// writeBackRepeat is the pause before an acknowledged write-back that is still listed is sent
	// again, because a failover may have lost the acknowledgment.
	writeBackRepeat = 3 * time.Second
	// maxRecovering limits the concurrent tasks of a shard. They must keep up with the commits.
	maxRecovering = 8 * maxRunningBatches
)

// A recoverer sends the write-backs and resolves the old locks of one shard that this node leads.
type recoverer struct {
	l     *Coordinator
	group uint32
	wake  chan struct{} // capacity 1

	mu    sync.Mutex
	busy  map[recoveryTask]bool      // running tasks
	pause map[recoveryTask]time.Time // earliest time of the next attempt
}

// recoveryTask identifies a write-back or, if participant is 0, a lock. The zero value stands for
// the task that runs vouch.
type recoveryTask struct {
	id          string
	participant uint32
}

// Recover starts or wakes the goroutine that handles a shard's key locks and pending write-backs
// while this node is its primary. The node calls it when an entry has created either
// (GroupOptions.OnDebt), and at the end of GroupOptions.OnLeader. The caller may hold the shard's
// mutex.
func (l *Coordinator) Recover(group uint32) {
	l.mu.Lock()
	a := l.recoverers[group]
	if a == nil {
		a = &recoverer{l: l, group: group, wake: make(chan struct{}, 1), busy: map[recoveryTask]bool{}, pause: map[recoveryTask]time.Time{}}
		l.recoverers[group] = a
		l.later.do(a.run)
	}
	a.poke() // Under l.mu, so that tryStop cannot miss it.
	l.mu.Unlock()
}

func (a *recoverer) poke() {
	select {
	case a.wake <- struct{}{}:
	default:
	}
}

// tryStop unregisters the recoverer and returns true, unless a wake-up is pending.
func (a *recoverer) tryStop() bool {
	a.l.mu.Lock()
	defer a.l.mu.Unlock()
	if len(a.wake) > 0 {
		return false
	}
	delete(a.l.recoverers, a.group)
	return true
}

// run is the recoverer's loop. Owned by Node. It stops when no work is left, this node has not been
// the primary for retryLimit, or n.Stopping() closes; Close waits.
func (a *recoverer) run() {
	timer := time.NewTimer(0)
	defer timer.Stop()
	looked, led := time.Time{}, time.Now()
	for {
		select {
		case <-a.l.n.Stopping():
			return
		case <-a.wake:
		case <-timer.C:
		}
		g := a.l.n.Led(a.group)
		if g == nil {
			if time.Since(led) > retryLimit && a.tryStop() {
				return
			}
			timer.Reset(knob.OldLock.Time(lockScanInterval)) // The replica may be about to serve.
			continue
		}
		led = time.Now()
		next := time.Hour
		left := a.sendWriteBacks(g, &next)
		if time.Since(looked) >= knob.OldLock.Time(lockScanInterval) {
			looked = time.Now()
			if !a.resolveOldLocks(g) && !left && a.tryStop() {
				return
			}
		}
		timer.Reset(min(next, knob.OldLock.Time(lockScanInterval)))
	}
}

// begin marks a task as running. It returns false if the task is already running or paused, or the
// limit is reached. For a paused task, it lowers next to the remaining pause.
func (a *recoverer) begin(m recoveryTask, next *time.Duration) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.busy[m] || m != (recoveryTask{}) && a.full() {
		return false
	}
	if wait := time.Until(a.pause[m]); wait > 0 {
		*next = min(*next, wait)
		return false
	}
	a.busy[m] = true
	return true
}

// full reports whether maxRecovering is reached. The task that runs vouch does not count. It starts
// first in every scan for old locks, and could otherwise crowd out the tasks that release them.
func (a *recoverer) full() bool {
	n := len(a.busy)
	if a.busy[recoveryTask{}] {
		n--
	}
	return n >= knob.Recoveries.Of(maxRecovering)
}

// end marks a task as no longer running. pause is the delay before its next attempt, or 0 if it is
// complete.
func (a *recoverer) end(m recoveryTask, pause time.Duration) {
	a.mu.Lock()
	full := a.full()
	delete(a.busy, m)
	if pause > 0 {
		a.pause[m] = time.Now().Add(pause)
	} else {
		delete(a.pause, m)
	}
	a.mu.Unlock()
	// In other cases the timer is early enough, and each scan reads all pending write-backs.
	if full || pause < lockScanInterval {
		a.poke()
	}
}

// do runs a task in its own goroutine. Owned by Node. It stops when its requests are answered or
// time out; Close waits.
func (a *recoverer) do(m recoveryTask, f func() (pause time.Duration)) {
	if !a.l.n.Spawn(func() { a.end(m, f()) }) {
		a.end(m, knob.OldLock.Time(oldLockAge))
	}
}

// sendWriteBacks starts the write-backs that are due, and reports whether any are pending.
func (a *recoverer) sendWriteBacks(g Group, next *time.Duration) bool {
	debts := g.Debts()
	a.forget(debts)
	for i := range debts {
		d := &debts[i]
		m := recoveryTask{d.Tx.ID, d.Lender}
		if !a.begin(m, next) {
			continue
		}
		a.do(m, func() time.Duration {
			if a.l.isRemoved(d.Lender) || a.l.writeBack(d) == nil {
				g.Paid(d.Tx.ID, d.Lender)
				return knob.WriteBackAgain.Time(writeBackRepeat)
			}
			return writeBackRetry
		})
	}
	return len(debts) > 0
}

// writeBack sends a transaction's results to a participant. If that shard's primary cannot be
// reached, it sends them through the transaction's node, which has reached both shards.
func (l *Coordinator) writeBack(d *store.Debt) error {
	direct := func() error { return l.takeBack(d.Lender, d.Tx.ID, d.Number, d.Changed) }
	m := l.n.Map()
	relay := m.Nodes[d.Tx.Node]
	if relay == nil || l.n.Led(d.Lender) != nil || !l.n.Mux().Up(relay.ID) || !m.Level.Has(rules.RelayedWriteBack) {
		return direct()
	}
	indirect := func() error {
		_, err := l.call(relay, svcTakeBack, append(takeBackRequest(d.Lender, d.Tx.ID, d.Number, d.Changed), passOn))
		return err
	}
	first, second := direct, indirect
	if to := l.n.Leader(d.Lender); to == nil || !l.n.Mux().Up(to.ID) {
		first, second = indirect, direct
	}
	if first() == nil {
		return nil
	}
	return second()
}

// forget drops the pauses that have expired, and those of write-backs that are no longer pending.
func (a *recoverer) forget(debts []store.Debt) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.pause) == 0 {
		return
	}
	left := make(map[recoveryTask]bool, len(debts))
	for i := range debts {
		left[recoveryTask{debts[i].Tx.ID, debts[i].Lender}] = true
	}
	now := time.Now()
	maps.DeleteFunc(a.pause, func(m recoveryTask, until time.Time) bool {
		return until.Before(now) || m.participant != 0 && !left[m]
	})
}

// resolveOldLocks starts to settle the shard's old locks, and reports whether it has any locks.
func (a *recoverer) resolveOldLocks(g Group) bool {
	loans := g.Loans()
	if len(loans) > 0 && loans[0].Age >= oldLockAge && a.begin(recoveryTask{}, new(time.Duration)) {
		a.do(recoveryTask{}, func() time.Duration { a.l.vouch(g, loans); return lockScanInterval })
	}
	for i := range loans {
		o := &loans[i]
		m := recoveryTask{id: o.Tx.ID}
		if o.Age < knob.OldLock.Time(oldLockAge) || !a.begin(m, new(time.Duration)) {
			continue
		}
		a.do(m, func() time.Duration {
			if a.l.settle(a.group, g, &o.Tx) {
				return 0
			}
			return knob.OldLock.Time(oldLockAge)
		})
	}
	return len(loans) > 0
}

// vouch tells a shard which of its locks have a coordinating shard that answers. Their transactions
// are slow rather than stuck, so commands wait longer for those keys before they fail. It asks for
// the coordinating shard's logical clock (askTicks) only to see whether it answers.
func (l *Coordinator) vouch(g Group, loans []store.OpenLoan) {
	var locks []uint64
	answers := map[uint32]error{}
	for _, o := range loans {
		if _, asked := answers[o.Tx.Home]; !asked {
			_, answers[o.Tx.Home] = l.askTicks(o.Tx.Home)
		}
		if answers[o.Tx.Home] == nil {
			locks = append(locks, o.Number)
		}
	}
	// Vouch is not in Group, because adding it would change a released interface.
	if g, ok := g.(*store.Group); ok {
		g.Vouch(locks)
	}
}

// settle releases an old lock if its transaction has run or never will, and reports whether it did.
// It asks the client's node first, because the transaction may still be waiting for other locks,
// and asking the coordinating shard would abort it.
func (l *Coordinator) settle(group uint32, g Group, tx *fsm.Across) bool {
	if l.inProgress(tx) {
		return false
	}
	if l.isRemoved(tx.Home) {
		return g.TakeBack(tx.ID, 0, nil) == nil
	}
	number, changed, err := l.outcome(*tx, group)
	return err == nil && g.TakeBack(tx.ID, number, changed) == nil
}

// inProgress reports whether the client's node is reachable and still driving the transaction.
func (l *Coordinator) inProgress(tx *fsm.Across) bool {
	if tx.Node == l.n.ID() {
		return l.isOurs(tx.ID)
	}
	to := l.n.Map().Nodes[tx.Node]
	if to == nil {
		return false
	}
	// A node that is frozen must not keep the keys locked for long. One that is only slow tries again.
	r, err := l.callWithin(oldLockAge, to, svcAsk, wire.AppendBytes([]byte{askOurs}, tx.ID))
	return err == nil && r.Byte() == 1 && r.end() == nil
}

// isRemoved reports whether a shard has been removed, which requires that it has no pending
// write-backs. A shard may also be missing because the local slot map is outdated. Its number is
// then higher than any in the map, because numbers are never reused.
func (l *Coordinator) isRemoved(group uint32) bool {
	m := l.n.Map()
	if m.Groups[group] != nil {
		return false
	}
	newest := m.Last
	for id := range m.Groups {
		newest = max(newest, id)
	}
	return group <= newest
}
