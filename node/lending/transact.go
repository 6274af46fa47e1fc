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
	"github.com/quorate/quorate/internal/planted"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/store"
)

// A transaction runs in the log of one group with keys of it, its home: the highest, or the one that has large values (large.go). First the others lend it their
// keys. All are asked at the same time, and refuse if transactions of other nodes want the keys, too: who has some and waits for more would be in the way of
// those who do the same. Then it has its turn: see order. Home gives the keys back by itself: see recover.go. A transaction that is refused begins anew with another ID: who has said no to one says so for ever.

// maxValues is how many bytes of values this node may have for other transactions and reads when it gets those for one.
const maxValues = 1 << 30

// keyCost bounds the memory that a key needs during a transaction, without its value, on a node that
// leads all of its shards.
const keyCost = 2 << 10

// affords finds out whether the process has room for the keys of a step, and replies if it hasn't. Else release must follow.
func affords(u *fsm.Unit) (release func(), ok bool) {
	op := u.Ops[0]
	args := len(op.Args)
	for i := range op.Tx {
		args += len(op.Tx[i].Args)
	}
	if !headroom.Limited() || int64(args)*keyCost < headroom.Asking {
		return func() {}, true
	}
	need := int64(len(op.NeededKeys(fsm.MostDatabases))) * keyCost
	if need < headroom.Asking {
		return func() {}, true
	}
	if !headroom.TakeReserve(need) {
		u.Unaffordable(0)
		u.Reply.Raw(u.Ops[0].Raw)
		u.Ops[0] = op
		return nil, false
	}
	return func() { headroom.Give(need) }, true
}

// transact runs a unit's step with keys that others lend.
func (l *Coordinator) transact(s *step) error {
	release, ok := affords(s.Unit)
	if !ok {
		return nil
	}
	defer release()
	counted, turn := false, backlogTurn{l: l}
	defer turn.end()
	err := l.retryUntil(s.Budget, func() (time.Duration, error) {
		waited, err := l.attempt(s)
		switch {
		case err == errBacklog:
			err = turn.await(s)
		case s.Held != 0 && (errors.Is(err, store.ErrNotLeader) || errors.Is(err, store.ErrNoQuorum)):
			err = errLockLost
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

// errLockLost ends the retries of a transaction under the lock on all keys. It must take that again.
var errLockLost = errors.New("the lock on all keys has ended")

func newID() string { return fmt.Sprintf("%016x%016x", rand.Uint64(), rand.Uint64()) }

// attempt runs a unit's step once, and returns how long it has waited for others that have its keys.
func (l *Coordinator) attempt(s *step) (waited time.Duration, err error) {
	by := l.n.Map()
	l.trim(s)
	parts, err := l.partsOf(s)
	if s.linked == nil {
		if s.link(l.links.foresee(parts)); s.linked != nil {
			parts, err = l.partsOf(s)
		}
	}
	if err != nil {
		return 0, err
	}
	if len(parts) < 2 {
		return 0, l.runAtOne(s.Unit, parts)
	}
	m := l.newMember(s, parts, by)
	l.crowd.enter(m)
	select {
	case <-m.turn:
	case <-l.n.Stopping():
		if l.crowd.withdraw(m) {
			return 0, store.ErrClosed
		}
		<-m.turn // who leads its batch hears it, too
	}
	if b := l.crowd.ledBy(m); b != nil {
		l.lead(b)
		l.crowd.leave(b)
	}
	return m.waited, m.err
}

// lead runs the transactions of a batch, and notes what became of each.
func (l *Coordinator) lead(b *batch) {
	if b.members[0].s.Held == 0 {
		defer l.admit()()
		b.began = time.Now()
	}
	members := b.present()
	if len(members) == 0 {
		return
	}
	waited, err := time.Duration(0), error(nil)
	parts := members[0].parts
	if len(members) > 1 || members[0].late { // watched keys may have changed meanwhile
		parts, err = l.partsOfAll(members)
	}
	if now := l.n.Map(); slices.ContainsFunc(members, func(m *member) bool { return m.by != now }) {
		err = errAgain // slots have moved, and others would lend their keys than those that it has waited for
	}
	if err == nil {
		waited, err = l.together(b, members, parts)
	}
	for _, m := range members {
		m.waited = b.began.Sub(m.came) + waited
		if m.err = cmp.Or(err, m.err); m.err == store.ErrUncertain && !m.s.Ops[0].Writes() {
			m.err = errAgain
		}
		if (len(members) > 1 || m.s.pipelined()) && (errors.Is(m.err, store.ErrTooLarge) || errors.As(m.err, new(*rules.NeededError))) {
			m.s.alone, m.err = true, errAgain // it may be about one of the others
		}
	}
}

// errRefused says that others want a transaction's keys, too, and that it was to wait for nobody.
var errRefused = errors.New("other transactions are using the keys")

// mostRefused is how often a transaction with large values is refused before these go to where they needn't be: there it has its turn.
const mostRefused = 20

// together has groups lend the keys of a batch's transactions, and home run them. It returns how long they have waited for others that have the keys.
func (l *Coordinator) together(b *batch, members []*member, parts []part) (waited time.Duration, err error) {
	to, highest := b.home, parts[len(parts)-1].group
	if !slices.ContainsFunc(parts, func(p part) bool { return p.group == to.group }) { // who had keys there is gone
		to = home{group: highest}
	}
	in := allAtOnce
	switch {
	case members[0].s.inTurn || !l.n.Map().Level.Has(rules.LendsAtOnce):
		in = oneByOne
	case b.refused > 0 && to.group == highest:
		in = firstFirst
	}
	for tries := 0; ; tries++ {
		begun := time.Now()
		took, err := l.once(members, parts, to, in)
		if err != errRefused {
			return waited + took, err
		}
		waited += time.Since(begun)
		switch {
		case to.group == highest:
			in++
			b.refused = refusedLasts
		case tries == mostRefused:
			members[0].s.inTurn = true
			return waited, errAgain
		default:
			time.Sleep(time.Duration(rand.Int64N(int64(retryAfter))))
		}
	}
}

// once has keys lent to transactions under a new name, and home run them.
func (l *Coordinator) once(members []*member, parts []part, to home, in order) (waited time.Duration, err error) {
	tick, err := l.tick(to.group)
	if err != nil {
		return 0, err
	}
	tx := fsm.Across{ID: newID(), Node: l.n.ID(), Home: to.group, Tick: tick, Held: members[0].s.Held}
	if len(members) == 1 { // else all hear of changes: a client might have cached what another one changes
		tx.Client = members[0].s.Client
	}
	l.begin(tx.ID)
	defer l.end(tx.ID)
	r := ready{tx: tx, members: members}
	for i := range parts {
		parts[i].waitersBefore = waitersBefore(members, parts[i].group)
		if parts[i].group == to.group {
			r.home = &parts[i]
		} else {
			r.lenders = append(r.lenders, parts[i])
		}
	}
	for i := 0; in == allAtOnce && to.bytes == 0 && i < len(r.lenders); i++ {
		r.lenders[i].keys = allTravel(r.lenders[i].keys)
	}
	began := time.Now()
	loans, waited, err := l.borrowAll(tx, r.lenders, to, in)
	size := int64(0)
	for i := range loans {
		size += sizeOf(loans[i].Keys)
		l.large.learn(&loans[i], r.lenders[i].keys)
	}
	defer l.values.Add(-size)
	if l.values.Add(size) > maxValues+size && err == nil {
		l.giveBack(tx, r.lenders)
		return 0, store.ErrOverloaded
	}
	if err != nil {
		return waited, err
	}
	if l.learnLinks(members, loans) {
		l.giveBack(tx, r.lenders)
		return waited, errAtOnce
	}
	if headroom.Limited() {
		own := size + copiedInPlace(loans, r.lenders)
		defer l.copying.Add(-own)
		if l.copying.Add(own)-own > headroom.Allowance()/copyingShare && own > negligibleCopy {
			l.giveBack(tx, r.lenders)
			return waited, errBacklog
		}
	}
	r.loans, r.now = loans, to.group != parts[len(parts)-1].group
	sent := time.Now() // The coordinating shard, too, may wait for locks before it refuses.
	var values []fsm.HeldKey
	for i := 0; size > int64(l.large.least) && i < len(loans); i++ {
		values = append(values, loans[i].Keys...)
	}
	err = l.runAtHome(&r)
	l.noteTransfers(unitsOf(members), values, began)
	return waited + max(0, time.Since(sent)-failureCounts), err
}

// runAtOne runs a step whose keys are in one group: the slots have come together meanwhile. Or it has none, as its arguments are
// wrong, and any group can say so.
func (l *Coordinator) runAtOne(u *fsm.Unit, parts []part) error {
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

// begin enters a transaction among those that may still run; end removes it.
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

// isOurs reports whether this node still coordinates a transaction.
func (l *Coordinator) isOurs(id string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	_, there := l.ours[id]
	return there
}

// ready is transactions that have all keys that they need.
type ready struct {
	tx      fsm.Across
	members []*member
	home    *part
	lenders []part
	loans   []fsm.Loan
	now     bool // home isn't the highest group, and so doesn't wait: see fsm.Borrowed
}

// runAtHome has home run the transactions. From here on home alone knows what became of them. An error is that of all: none has run.
func (l *Coordinator) runAtHome(r *ready) error {
	units := unitsOf(r.members)
	marks := make([]fsm.ReplyMark, len(units))
	for i, u := range units {
		marks[i] = u.Mark()
	}
	undeclared := func(u *fsm.Unit) bool { return u.Ops[0].Reaches() || u.WritesLinks() }
	if l.n.Map().Level.Has(rules.KeyModes) && slices.ContainsFunc(units, undeclared) {
		for i := range r.loans {
			fsm.SetModes(r.loans[i].Keys, r.lenders[i].keys)
		}
	}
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
		l.endLoans(r.tx, r.lenders)
	}
	for i := range r.loans {
		_ = l.n.Subscribe(r.loans[i].Group) // of what was lent; where it isn't known, all keys count as changed
	}
	for _, m := range r.members {
		switch outcomes[0] {
		case fsm.TxRan:
		case fsm.TxAgain:
			m.err = errAtOnce
		default:
			m.err = errAgain
		}
		m.s.noteLoans(r.loans)
		outcomes = outcomes[len(m.s.units()):]
	}
	return nil
}

// runUnits has home run the transactions' units, and returns their outcomes.
func (l *Coordinator) runUnits(r *ready, units []*fsm.Unit) ([]fsm.Outcome, error) {
	home, b := l.n.Shard(r.tx.Home), fsm.Borrowed{Tx: r.tx, Loans: r.loans, Now: r.now}
	if len(units) > 1 {
		b.Tx.WaitersBefore, b.Awaited = r.home.waitersBefore, awaitedAt(r.loans)
		all := fsm.Together(units, b)
		err := home.Do(all)
		return all.Apart(units), err
	}
	u := r.members[0].s.Unit
	op, watch := &u.Ops[0], u.Ops[0].Watch
	if r.home.watch == nil {
		op.Watch = nil
	}
	op.Borrowed = &b
	err := home.Do(u)
	op.Borrowed, op.Watch = nil, watch
	return []fsm.Outcome{b.Outcome}, err
}

// notRun returns the error of transactions whose first one hasn't run, as far as home has said, and ends the loans if none has.
func (l *Coordinator) notRun(r *ready, outcomes []fsm.Outcome, err error) error {
	switch {
	case errors.Is(err, store.ErrUncertain), err == nil && (outcomes[0] == fsm.TxUnknown || outcomes[0] == fsm.TxOver):
		l.ticks.forget(r.tx.Home)
		if !planted.On(planted.UncertainGivenBack) && !l.neverRan(r.tx, &r.loans[0]) {
			return store.ErrUncertain
		}
		err = errAgain
	case r.now && errors.Is(err, store.ErrLent):
		err = errRefused
	case err != nil: // home has not taken it
		l.ticks.forget(r.tx.Home)
	case outcomes[0] == fsm.TxAgain:
		err = errBacklog
	case outcomes[0] == fsm.TxChanged:
		err = store.ErrWatched
	case outcomes[0] == fsm.TxUnserved:
		err = store.ErrUnserved
	}
	l.giveBack(r.tx, r.lenders)
	return err
}

// giveBack has groups take back unchanged what they have lent to a transaction that never runs, or are about to lend. Nobody waits
// for it: who doesn't hear it asks.
func (l *Coordinator) giveBack(tx fsm.Across, from []part) {
	for i := range from {
		group := from[i].group
		l.n.Spawn(func() { _ = l.takeBack(group, tx.ID, 0, nil) })
	}
}

// endLoans ends the loans of a transaction as home says. Home may have answered that it has no memory for it, and then owes nothing: so
// nobody would give the keys back before they are asked about.
func (l *Coordinator) endLoans(tx fsm.Across, lenders []part) {
	for i := range lenders {
		group := lenders[i].group
		l.n.Spawn(func() {
			if number, changed, err := l.outcome(tx, group); err == nil {
				_ = l.takeBack(group, tx.ID, number, changed) // else it is asked about
			}
		})
	}
}

// neverRan reports whether it is certain that a transaction hasn't run and won't, although home was lost when it was about to.
// What home says isn't enough: it is the same once all keys are back. But then the loan is over, too.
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
