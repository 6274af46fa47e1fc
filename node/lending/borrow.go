package lending

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/knob"
	"github.com/quorate/quorate/internal/wire"
	"github.com/quorate/quorate/node/internal/shardrpc"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
	"github.com/quorate/quorate/transport/peer"
)

// A group lends keys when all others that want them are done, which may take long. Meanwhile no call is under way: of these, a
// connection has few, and those that bring keys back must get through. If it takes a moment, the lender answers that it will say so
// by a call of its own.

// borrowing names the keys that a transaction wants of a group.
type borrowing struct {
	id    string
	group uint32
}

// lent is what a group has said.
type lent struct {
	loan  fsm.Loan
	large store.Large // if it isn't zero there is no loan
	err   error

	declined bool // it would have had to wait
}

// mayBeLocked is false after the refusals that a transaction can meet many times a second.
func (how *lent) mayBeLocked() bool {
	return how.large.Bytes == 0 && !errors.Is(how.err, store.ErrLent) && !errors.Is(how.err, store.ErrUnserved)
}

const (
	callLimit  = 5 * time.Second // for what the other node answers at once, or after an entry
	reviewLent = 2 * time.Second // the pause between two questions to a lender that hasn't said anything
)

// failureCounts is how much of the time that a lender has kept a transaction waiting counts as failure if it is lost then.
const failureCounts = time.Second

// order is in which order the lenders of a transaction are asked.
type order int

const (
	allAtOnce  order = iota // who refuses is asked again in another order
	firstFirst              // the lowest has it wait for its turn. Those who want the same keys of several groups stand in line there, and so the others have their keys in a moment
	oneByOne                // each has it wait for its turn, the lowest first: so two never wait for each other
)

// moment is how long a lender keeps a transaction waiting that has keys of others out of turn.
const moment = 50 * time.Millisecond

// terms are those on which a group lends keys.
type terms struct {
	most   int  // bytes of memory that their values may take, and it lends them now or not at all; 0: in their turn, whatever their size
	moment bool // that turn must come in a moment
}

// borrowAll has lenders lend their keys to a transaction that runs at a home. It returns how long it has waited for its turn. After an error the loans end.
func (l *Coordinator) borrowAll(tx fsm.Across, lenders []part, to home, in order) (loans []fsm.Loan, waited time.Duration, err error) {
	one := len(lenders)
	switch in {
	case allAtOnce:
		return l.borrowTogether(tx, lenders, terms{most: l.large.most(to)})
	case firstFirst:
		one = 1
	}
	for i := range lenders[:one] {
		begun := time.Now()
		how := l.borrow(tx, &lenders[i], terms{})
		took := time.Since(begun)
		if how.err != nil {
			if l.giveBack(tx, lenders[:i]); how.mayBeLocked() {
				l.giveBack(tx, lenders[i:i+1])
			}
			return nil, waited + max(0, took-failureCounts), how.err
		}
		waited += took
		loans = append(loans, how.loan)
	}
	if one == len(lenders) {
		return loans, waited, nil
	}
	others, took, err := l.borrowTogether(tx, lenders[one:], terms{moment: true})
	if err != nil {
		l.giveBack(tx, lenders[:one])
	}
	return append(loans, others...), waited + took, err
}

// borrowTogether asks all lenders at the same time.
func (l *Coordinator) borrowTogether(tx fsm.Across, lenders []part, on terms) (loans []fsm.Loan, waited time.Duration, err error) {
	begun := time.Now()
	said := make([]lent, len(lenders))
	shardrpc.Each(len(lenders), func(i int) {
		if said[i] = l.borrow(tx, &lenders[i], on); errors.Is(said[i].err, store.ErrLent) && time.Since(begun) < retryLimit {
			said[i].declined = true // A stuck lock is reported only after that time.
		}
	})
	took := time.Since(begun)
	for i := range said {
		how := &said[i]
		switch {
		case how.large.Bytes > 0:
			l.large.remember(&lenders[i].keys[how.large.Key], how.large.Bytes)
			if err == nil || err == errRefused {
				err = errAgain // with that home
			}
		case how.declined:
			err = cmp.Or(err, errRefused)
		case how.err != nil && (err == nil || err == errRefused || err == errAgain):
			err = how.err
		}
		loans = append(loans, how.loan)
	}
	if err == nil {
		return loans, took, nil
	}
	for i := range said {
		if said[i].mayBeLocked() {
			l.giveBack(tx, lenders[i:i+1])
		}
	}
	return nil, max(0, took-failureCounts), err
}

// borrow has a group lend the keys that a transaction needs of it, once nobody else has them. After an error that leaves that open they may be lent
// all the same.
func (l *Coordinator) borrow(tx fsm.Across, p *part, on terms) (how lent) {
	tx.WaitersBefore = p.waitersBefore
	if g := l.n.Led(p.group); g != nil {
		watch, err := l.watchHeld(l.n.ID(), p.watch)
		if err != nil {
			return lent{err: err}
		}
		how = lendBy(context.Background(), g, tx, p.keys, watch, on) // ends when the group does
	} else if to := l.n.Leader(p.group); to == nil {
		how.err = store.ErrNotLeader
	} else if p.watch != nil && p.watch.Node != to.ID {
		how.err = store.ErrWatched // what happened to the keys since isn't known there
	} else {
		how = l.borrowFrom(to, tx, p, on)
	}
	how.err = lendingError(how.err)
	return how
}

// lendBy has a group that is led here lend keys.
func lendBy(ctx context.Context, g Group, tx fsm.Across, keys []fsm.NeededKey, watch *fsm.Watch, on terms) (how lent) {
	switch {
	case on.most != 0:
		how.loan, how.large, how.err = g.LendNow(ctx, tx, keys, watch, on.most)
	case on.moment:
		soon, cancel := context.WithTimeout(ctx, moment)
		defer cancel()
		if how.loan, how.err = g.Lend(soon, tx, keys, watch); errors.Is(how.err, context.DeadlineExceeded) {
			how.err = store.ErrLent
		}
	default:
		how.loan, how.err = g.Lend(ctx, tx, keys, watch)
	}
	return how
}

// lendingError returns what an error of a lender means here. If keys may be lent all the same, the transaction has another ID next time.
func lendingError(err error) error {
	if errors.Is(err, store.ErrUncertain) || errors.Is(err, store.ErrClosed) {
		return errAgain
	}
	return err
}

// watchHeld returns the watch that this node holds for a session of another node, or of its own; nil: there is none.
func (l *Coordinator) watchHeld(node string, p *WatchedPart) (*fsm.Watch, error) {
	if p == nil {
		return nil, nil
	}
	if w := l.n.HeldWatch(node, p.Number); w != nil && (node != l.n.ID() || p.Node == node) {
		return w, nil
	}
	return nil, store.ErrWatched
}

// borrowFrom is borrow for a group that another node leads.
func (l *Coordinator) borrowFrom(to *slots.Node, tx fsm.Across, p *part, on terms) lent {
	of, a := borrowing{tx.ID, p.group}, &asked{to.ID, make(chan lent, 1)}
	l.mu.Lock()
	l.asked[of] = a
	l.mu.Unlock()
	defer func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		delete(l.asked, of)
	}()
	req := appendTx(appendGroup(nil, p.group), tx)
	req = append(req, byteOf(p.watch != nil)|byteOf(on.most != 0)<<1|byteOf(on.moment)<<2)
	if p.watch != nil {
		req = appendNumber(req, p.watch.Number)
	}
	if on.most != 0 {
		req = appendNumber(req, uint64(on.most))
	}
	req = appendKeys(req, p.keys)
	if l.n.Map().Level.Has(rules.LendsToClients) {
		req = appendNumber(appendNumber(req, uint64(tx.Client)), tx.Held)
	}
	if tx.WaitersBefore != 0 {
		req = appendNumber(req, tx.WaitersBefore)
	}
	r, err := l.call(to, svcLend, req)
	if err != nil {
		return lent{err: err}
	}
	switch r.Byte() {
	case lentNow:
		loan, err := r.loan(p.group)
		return lent{loan: loan, err: err}
	case lentLarge:
		return r.large(len(p.keys))
	}
	review := time.NewTicker(knob.ReviewWaiters.Time(reviewLent))
	defer review.Stop()
	for {
		select {
		case how := <-a.said:
			return how
		case <-l.n.Stopping():
			return lent{err: store.ErrClosed}
		case <-review.C:
			if there, err := l.isWaiting(to, of); there && err == nil {
				continue
			}
			select {
			case how := <-a.said: // just now
				return how
			default:
				return lent{err: store.ErrUncertain}
			}
		}
	}
}

// isWaiting asks a lender whether a transaction still waits for its turn there, or its loan is on its way.
func (l *Coordinator) isWaiting(to *slots.Node, of borrowing) (bool, error) {
	return l.question(to, askWaits, appendGroup(wire.AppendBytes(nil, of.id), of.group))
}

// lostLender ends the waiting for a node that is gone.
func (l *Coordinator) lostLender(node string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, a := range l.asked {
		if a.node == node {
			a.say(lent{err: store.ErrUncertain})
		}
	}
}

// asked is a lender that another node leads.
type asked struct {
	node string
	said chan lent // capacity 1
}

// say says what has become of the question, unless that was said before.
func (a *asked) say(how lent) {
	select {
	case a.said <- how:
	default:
	}
}

// Answers of svcLend.
const (
	lentLater byte = iota
	lentNow
	lentLarge
)

// promptly is how long a lender keeps the call.
const promptly = 20 * time.Millisecond

// maxQueued is how many transactions of other nodes may wait for keys here.
const maxQueued = 1 << 16

// queued is a transaction of another node that waits for keys here.
type queued struct {
	cancel context.CancelFunc
	ended  chan struct{} // closed when the group has lent the keys, or won't
}

// serveLend lends keys to a transaction of another node.
func (l *Coordinator) serveLend(_ context.Context, from string, r *reader) ([]byte, error) {
	group := r.group()
	tx := r.tx()
	var watched *WatchedPart
	flags := r.Byte()
	on := terms{moment: flags&4 != 0}
	if flags&1 != 0 {
		watched = &WatchedPart{Number: r.Number()}
	}
	if flags&2 != 0 {
		on.most = int(r.Number()&(1<<62-1)) | 1 // 0 is another question
	}
	keys := r.keys()
	if len(r.Rest) > 0 { // rules.LendsToClients
		tx.Client, tx.Held = int64(r.Number()), r.Number()
	}
	if len(r.Rest) > 0 { // rules.ScriptBatches
		tx.WaitersBefore = r.Number()
	}
	if err := r.end(); err != nil {
		return nil, err
	}
	g := l.n.Led(group)
	switch {
	case group == tx.Home, group > tx.Home && on.most == 0:
		return nil, errMalformed // who waits for its turn at one lender after the other has the highest home
	case g == nil:
		return nil, store.ErrNotLeader
	case l.n.Map().Groups[tx.Home] == nil:
		return nil, store.ErrUnserved // nobody could be asked what has become of the loan
	}
	watch, err := l.watchHeld(from, watched)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(context.Background())
	of, s := borrowing{tx.ID, group}, &l.serving
	q := &queued{cancel, make(chan struct{})}
	if !s.enqueue(from, of, q) {
		cancel()
		return nil, store.ErrOverloaded
	}
	now, later := make(chan lent), make(chan struct{})
	// Owned by Node. It stops when the keys are lent, the coordinator has given up, or the group closes; Close waits.
	begun := l.n.Spawn(func() {
		defer cancel()
		defer s.dequeue(from, of)
		how := lendBy(ctx, g, tx, keys, watch, on)
		close(q.ended)
		select {
		case now <- how:
		case <-later:
			l.reportLent(from, of, how)
		}
	})
	if !begun {
		s.dequeue(from, of)
		cancel()
		return nil, store.ErrClosed
	}
	timer := time.NewTimer(promptly)
	defer timer.Stop()
	select {
	case how := <-now:
		if how.err != nil {
			return nil, how.err
		}
		if how.large.Bytes > 0 {
			return appendNumber(appendNumber([]byte{lentLarge}, uint64(how.large.Bytes)), uint64(how.large.Key)), nil
		}
		return appendLoan([]byte{lentNow}, &how.loan), nil
	case <-timer.C:
		close(later)
		return []byte{lentLater}, nil
	}
}

// reportLent says to a coordinator what a group lends. If it can't be reached, or has no use for the loan, the loan is ended by
// what home says.
func (l *Coordinator) reportLent(node string, of borrowing, how lent) {
	if how.large.Bytes > 0 {
		how.err = store.ErrLent // it asks again
	}
	req := append(appendGroup(wire.AppendBytes(nil, of.id), of.group), codeOf(how.err))
	if how.err == nil {
		req = appendLoan(req, &how.loan)
	}
	l.report(node, svcLent, req)
}

// report sends a request that needs no answer, and repeats it while it is not delivered.
func (l *Coordinator) report(node string, svc byte, req []byte) {
	shardrpc.Report(l.n, node, func(to *slots.Node) bool {
		_, err := l.call(to, svc, req)
		return !errors.Is(err, store.ErrNotLeader)
	})
}

func (l *Coordinator) serveLent(_ context.Context, _ string, r *reader) ([]byte, error) {
	of := borrowing{id: r.text()}
	of.group = r.group()
	how := lent{err: errorOf(r.Byte())}
	if how.err == nil {
		how.loan, how.err = r.loan(of.group)
	}
	if r.Bad {
		return nil, errMalformed
	}
	l.mu.Lock()
	a := l.asked[of]
	l.mu.Unlock()
	if a != nil {
		a.say(how)
	}
	return nil, nil
}

// call has another node answer a request; large ones go in chunks. ErrNotLeader says that it hasn't got it, ErrUncertain that
// it may have.
func (l *Coordinator) call(to *slots.Node, svc byte, req []byte) (*reader, error) {
	req, err := l.wrap(to, req)
	if err != nil {
		return nil, err
	}
	ctx, cancel := l.n.Mux().TransferContext(context.Background(), to.ID, callLimit)
	defer cancel()
	b, err := l.n.Mux().Call(ctx, to.ID, to.PeerAddr(), svc, req)
	return l.unwrap(to, b, err)
}

// callError returns what an error of a call says of the request.
func callError(err error) error {
	switch {
	case errors.Is(err, peer.ErrTooLarge):
		return store.ErrTooLarge
	case errors.Is(err, peer.ErrNotDelivered):
		return store.ErrNotLeader
	}
	return store.ErrUncertain
}

// unwrap returns what another node has answered.
func (l *Coordinator) unwrap(to *slots.Node, b []byte, err error) (*reader, error) {
	switch {
	case err != nil:
		return nil, callError(err)
	case len(b) == 0:
		return nil, store.ErrUncertain
	case b[0] == answerChunked:
		return l.fetchChunks(to, b[1:])
	case b[0] != answerWhole:
		return nil, errorOf(b[0])
	}
	return &reader{wire.Reader{Rest: b[1:]}}, nil
}
