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

// Whoever coordinates a transaction may die at any moment, and so may every leader. So the node that leads a group looks after what it has
// lent and owes: it brings back what the group owes, again and again until the lender has it, and asks what has become of loans
// that grow old. As long as there is nothing of both, nothing runs here.

const (
	loanOld       = time.Second            // an age at which a loan is asked about
	loansLooked   = 250 * time.Millisecond // the pause between two looks for old loans
	debtAgain     = 50 * time.Millisecond  // the pause before a lender that didn't confirm is tried again
	paidAgain     = 3 * time.Second        // until a debt that is paid is offered again: nobody may have noted that, if the leader changed just then
	maxRecovering = 8 * maxRunningBatches  // debts or loans of a group that are seen to at a time; it must keep up with the commits
)

// recoverer looks after one group that this node leads.
type recoverer struct {
	l     *Coordinator
	group uint32
	wake  chan struct{} // capacity 1

	mu    sync.Mutex
	busy  map[obligation]bool      // being seen to
	pause map[obligation]time.Time // not before
}

// obligation is a debt to a lender, or, if that is 0, a loan. The zero value stands for vouch.
type obligation struct {
	id     string
	lender uint32
}

// Recover has this node look after what a group has lent and owes, if it leads it. It is called when an entry has made loans or
// debts (GroupOptions.OnDebt) and when the node is about to lead (at the end of GroupOptions.OnLeader), from any goroutine, also
// under the group's lock.
func (l *Coordinator) Recover(group uint32) {
	l.mu.Lock()
	a := l.recoverers[group]
	if a == nil {
		a = &recoverer{l: l, group: group, wake: make(chan struct{}, 1), busy: map[obligation]bool{}, pause: map[obligation]time.Time{}}
		l.recoverers[group] = a
		l.later.do(a.run)
	}
	a.poke() // under the lock: see ends
	l.mu.Unlock()
}

func (a *recoverer) poke() {
	select {
	case a.wake <- struct{}{}:
	default:
	}
}

// ends reports that the recoverer has nothing to do, unless it was called meanwhile.
func (a *recoverer) ends() bool {
	a.l.mu.Lock()
	defer a.l.mu.Unlock()
	if len(a.wake) > 0 {
		return false
	}
	delete(a.l.recoverers, a.group)
	return true
}

// run sees to the group's loans and debts. Owned by Node. It stops when there are none or another node leads, or n.Stopping() closes; Close
// waits.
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
			if time.Since(led) > retryLimit && a.ends() {
				return
			}
			timer.Reset(knob.OldLock.Time(loansLooked)) // it may be about to serve
			continue
		}
		led = time.Now()
		next := time.Hour
		left := a.returnDebts(g, &next)
		if time.Since(looked) >= knob.OldLock.Time(loansLooked) {
			looked = time.Now()
			if !a.askAboutLoans(g) && !left && a.ends() {
				return
			}
		}
		timer.Reset(min(next, knob.OldLock.Time(loansLooked)))
	}
}

// begin reports whether something is to be seen to now, and not by anybody yet. next becomes shorter if it will have to be before.
func (a *recoverer) begin(m obligation, next *time.Duration) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.busy[m] || m != (obligation{}) && a.full() {
		return false
	}
	if wait := time.Until(a.pause[m]); wait > 0 {
		*next = min(*next, wait)
		return false
	}
	a.busy[m] = true
	return true
}

// full reports whether the limit is reached. vouch does not count, because it comes first in every look.
func (a *recoverer) full() bool {
	n := len(a.busy)
	if a.busy[obligation{}] {
		n--
	}
	return n >= knob.Recoveries.Of(maxRecovering)
}

// end ends that. pause is how long it then rests; 0: it is over.
func (a *recoverer) end(m obligation, pause time.Duration) {
	a.mu.Lock()
	full := a.full()
	delete(a.busy, m)
	if pause > 0 {
		a.pause[m] = time.Now().Add(pause)
	} else {
		delete(a.pause, m)
	}
	a.mu.Unlock()
	if full || pause < loansLooked { // Otherwise the timer is early enough, and each look reads all debts.
		a.poke()
	}
}

// do sees to something in a goroutine of its own. Owned by Node. It stops when the others have answered or their time is up; Close waits.
func (a *recoverer) do(m obligation, f func() (pause time.Duration)) {
	if !a.l.n.Spawn(func() { a.end(m, f()) }) {
		a.end(m, knob.OldLock.Time(loanOld))
	}
}

// returnDebts brings the group's debts to their lenders and reports whether there are any.
func (a *recoverer) returnDebts(g Group, next *time.Duration) bool {
	debts := g.Debts()
	a.forget(debts)
	for i := range debts {
		d := &debts[i]
		m := obligation{d.Tx.ID, d.Lender}
		if !a.begin(m, next) {
			continue
		}
		a.do(m, func() time.Duration {
			if a.l.isGone(d.Lender) || a.l.writeBack(d) == nil {
				g.Paid(d.Tx.ID, d.Lender)
				return knob.WriteBackAgain.Time(paidAgain)
			}
			return debtAgain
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

// forget drops what is known of debts that the group has forgotten.
func (a *recoverer) forget(debts []store.Debt) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.pause) == 0 {
		return
	}
	left := make(map[obligation]bool, len(debts))
	for i := range debts {
		left[obligation{debts[i].Tx.ID, debts[i].Lender}] = true
	}
	maps.DeleteFunc(a.pause, func(m obligation, _ time.Time) bool { return m.lender != 0 && !left[m] })
}

// askAboutLoans asks about the group's old loans and reports whether it has any.
func (a *recoverer) askAboutLoans(g Group) bool {
	loans := g.Loans()
	if len(loans) > 0 && loans[0].Age >= loanOld && a.begin(obligation{}, new(time.Duration)) {
		a.do(obligation{}, func() time.Duration { a.l.vouch(g, loans); return loansLooked })
	}
	for i := range loans {
		o := &loans[i]
		m := obligation{id: o.Tx.ID}
		if o.Age < knob.OldLock.Time(loanOld) || !a.begin(m, new(time.Duration)) {
			continue
		}
		a.do(m, func() time.Duration {
			if a.l.settle(a.group, g, &o.Tx) {
				return 0
			}
			return knob.OldLock.Time(loanOld)
		})
	}
	return len(loans) > 0
}

// vouch tells a shard which of its locks have a coordinating shard that answers.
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
	if g, ok := g.(*store.Group); ok { // The released interface lacks the method.
		g.Vouch(locks)
	}
}

// settle ends an old loan if its transaction has run or never will, and reports whether it did. Whoever coordinates it is asked
// first: it may have to wait for other keys, and what home says would end it.
func (l *Coordinator) settle(group uint32, g Group, tx *fsm.Across) bool {
	if l.isOn(tx) {
		return false
	}
	if l.isGone(tx.Home) {
		return g.TakeBack(tx.ID, 0, nil) == nil
	}
	number, changed, err := l.outcome(*tx, group)
	return err == nil && g.TakeBack(tx.ID, number, changed) == nil
}

// isOn reports whether the coordinator of a transaction is there and hasn't done with it.
func (l *Coordinator) isOn(tx *fsm.Across) bool {
	if tx.Node == l.n.ID() {
		return l.isOurs(tx.ID)
	}
	to := l.n.Map().Nodes[tx.Node]
	if to == nil {
		return false
	}
	on, err := l.question(to, askOurs, wire.AppendBytes(nil, tx.ID))
	return on && err == nil
}

// isGone reports whether a group has been removed, which it can be only when it owes nothing. The map of this node may be older
// than a group: that one has a higher number than all that the map knows of, as no number is used twice.
func (l *Coordinator) isGone(group uint32) bool {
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
