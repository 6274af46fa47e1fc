package store

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/resp"
)

// Who needs keys that are lent waits for them outside the log, first come first served: whoever makes the next entry sees the very state it
// will run on, and so which keys are lent. Nobody overtakes those who came before and need one of the same keys; all others go on.
// To wait inside the log, as databases with locks do, would have every replica keep the queue.
//
// It costs two comparisons an entry while nothing is lent.

// queueForKeys is the requests that wait for keys.
type queueForKeys struct {
	look  atomic.Bool  // somebody may go on, or has waited for too long
	waits atomic.Int64 // how many wait

	queueMu sync.Mutex
	waiting []*request // first come first
	last    uint64     // position that was given last
}

// queuePosition is that of a request in the queue for keys.
type queuePosition struct {
	since time.Time // it waits; zero: it has never waited

	always bool            // it never waits
	lends  bool            // it is to lend the keys
	node   string          // that coordinates the transaction which wants them
	now    bool            // it waits for no transaction of other nodes: see turns.after
	ctx    context.Context // ends its waiting; may be nil
	keys   []fsm.NeededKey // of one without steps, that only wants to know when it is its turn

	// Who looks which keys there are waits for the loans of the entries up to this one. Transactions that were answered before he came may have new keys
	// there. 0: he names his keys, or has yet to be looked at.
	seen uint64
}

// always reports whether nothing may hold the request up.
func (q *request) always() bool { return q.position != nil && q.position.always }

// mostWaiting is how long somebody waits for a key whose loan doesn't end, before he hears why. A transaction that waited on would keep others from the
// keys that it has borrowed already.
const mostWaiting = 5 * time.Second

// wait is enqueue for a request whose waiting ctx ends.
func (l *Participant) wait(ctx context.Context, u *fsm.Unit, p *queuePosition) error {
	if err := u.CheckLevel(l.state.level()); err != nil {
		return err
	}
	q := &request{unit: u, bytes: int64(unitBytes(u)), position: p, done: make(chan error, 1)}
	if err := l.queue.push(q); err != nil {
		return err
	}
	select {
	case err := <-q.done:
		return err
	case <-ctx.Done():
	}
	if l.withdraw(q) {
		return ctx.Err()
	}
	return <-q.done // it is on its way
}

// withdraw takes back a request that waits for keys.
func (l *Participant) withdraw(q *request) bool {
	l.queueMu.Lock()
	defer l.queueMu.Unlock()
	at := slices.Index(l.waiting, q)
	if at < 0 {
		return false
	}
	l.waiting = slices.Delete(l.waiting, at, at+1)
	l.waits.Store(int64(len(l.waiting)))
	l.lookAgain()
	return true
}

// await waits until keys can be read, and the loans of the entries up to an index are over; 0: none.
func (l *Participant) await(keys []fsm.NeededKey, upTo uint64) error {
	return l.queue.submit(&fsm.Unit{Reply: &resp.Writer{Discard: true}}, 64, &queuePosition{keys: keys, seen: upTo})
}

// lentTo returns what a unit that reads has to do first, nil if it can read now. The caller holds g.mu, and then calls that without it: it is done if the unit
// was answered. A unit that names a lent key becomes part of an entry, where it has its turn however many want the key. One that looks which keys there are
// waits for the loans that were there when it came first, and reads as any other: since is the index
// of that time, 0 the first time, and upTo what to call it with next.
func (l *Participant) lentTo(u *fsm.Unit, since uint64) (first func(*fsm.Unit) (done bool, err error), upTo uint64) {
	m := l.state.machine
	if upTo = since; upTo == 0 {
		upTo = m.Index()
	}
	named, any := m.KeyLoans.Hides(u, upTo)
	switch {
	case !named && !any:
		return nil, upTo
	case named && !u.ReadOnly:
		return func(u *fsm.Unit) (bool, error) { return true, l.primary.propose(u) }, upTo
	}
	var keys []fsm.NeededKey
	if named {
		keys = keysOf(u)
	}
	return func(*fsm.Unit) (bool, error) { return false, l.await(keys, upTo) }, upTo
}

// awaitLent is await for keys that may be lent.
func (l *Participant) awaitLent(db int, keys [][]byte) error {
	var lent []fsm.NeededKey
	l.state.View(func(m *fsm.Machine) {
		for _, k := range keys {
			if m.KeyLoans.LentTo(db, k, false) != 0 {
				lent = append(lent, fsm.NeededKey{DB: db, Key: k})
			}
		}
	})
	if lent == nil {
		return nil
	}
	return l.await(lent, 0)
}

// keysOf returns what a unit reads. The caller holds g.mu.
func keysOf(u *fsm.Unit) (keys []fsm.NeededKey) {
	for i := range u.Ops {
		u.Ops[i].Uses(func(db int, key []byte, _ fsm.Use) { keys = append(keys, fsm.NeededKey{DB: db, Key: key}) })
	}
	return keys
}

// lookAgain has those who wait looked at.
func (l *Participant) lookAgain() {
	l.look.Store(true)
	l.queue.signal()
}

// admit returns the requests that can be in the next entry: those that have waited for keys and needn't any more, and what has come but for
// those that have to wait. The proposer calls it.
func (l *Participant) admit(reqs []*request) []*request {
	if !l.look.Load() && l.open.Load()+l.asking.Load() == 0 {
		return reqs
	}
	l.look.Store(false)
	l.queueMu.Lock()
	defer l.queueMu.Unlock()
	if len(l.waiting) == 0 && l.open.Load()+l.asking.Load() == 0 {
		return reqs
	}
	for _, q := range reqs {
		if q.from > 0 {
			q.number = 0 // what has begun comes first
		} else if q.number == 0 {
			l.last++
			q.number = l.last
		}
	}
	all := reqs
	if len(l.waiting) > 0 {
		all = slices.Concat(l.waiting, reqs)
		slices.SortStableFunc(all, func(a, b *request) int { return cmp.Compare(a.number, b.number) })
	}
	l.state.mu.RLock()
	defer l.state.mu.RUnlock()
	t := turns{l: l, m: l.state.machine, wanted: map[wantedKey]wish{}, leads: l.primary.Serving() != 0}
	passed := reqs[:0:0]
	l.waiting = l.waiting[:0:0]
	for _, q := range all {
		switch err := t.next(q); err {
		case nil:
			passed = append(passed, q)
		case errWaits:
			l.waiting = append(l.waiting, q)
		default:
			q.answer(err)
		}
	}
	if l.waits.Store(int64(len(l.waiting))); len(l.waiting) > 0 {
		l.rouse()
	}
	return passed
}

// refuseAll answers all that wait for keys.
func (l *Participant) refuseAll(err error) {
	l.queueMu.Lock()
	defer l.queueMu.Unlock()
	for _, q := range l.waiting {
		q.answer(err)
	}
	l.waiting = nil
	l.waits.Store(0)
}

// turns goes through requests in the order in which they came, and says whose turn it is.
type turns struct {
	l     *Participant
	m     *fsm.Machine
	leads bool

	wanted map[wantedKey]wish // by those in front
	all    bool               // somebody in front wants all keys
	uses   []use              // of the request that is looked at

	// after is the node for whose transactions that request waits, severalNodes if there are more, "" if it doesn't wait. Who asks all lenders at once
	// has keys of others, and so may only wait for what ends by itself: transactions of its own node, which has them follow each other
	// (node/lending). All others might wait for it.
	after string
}

// severalNodes is no node's ID.
const severalNodes = "*"

// both returns for whom somebody waits who waits for two.
func both(a, b string) string {
	switch {
	case a == "" || a == b:
		return b
	case b == "":
		return a
	}
	return severalNodes
}

// wish is how those in front want a key.
type wish struct {
	alone bool   // others mustn't even read it
	after string // as turns.after
}

type wantedKey struct {
	db  int
	key string
}

type use struct {
	wantedKey
	alone bool
}

// errWaits says that a request has to wait.
var errWaits = errors.New("the request waits for keys")

// next returns nil if it is a request's turn, errWaits if it has to wait, or the error that it gets.
func (t *turns) next(q *request) error {
	if q.always() || q.from > 0 { // one that has begun had its turn
		return nil
	}
	if q.position == nil {
		if len(t.wanted) == 0 && !t.all && !t.m.KeyLoans.Keeps(q.unit) { // most are like that
			return nil
		}
		q.position = &queuePosition{}
	}
	p := q.position
	if !p.since.IsZero() && !t.leads {
		return ErrNotLeader
	}
	free, loan := t.free(q)
	if free && !p.lends {
		return nil
	}
	after := t.after
	if p.lends {
		after = both(after, p.node)
	}
	for _, u := range t.uses {
		w := t.wanted[u.wantedKey]
		t.wanted[u.wantedKey] = wish{w.alone || u.alone || p.lends, both(w.after, after)}
	}
	switch {
	case free:
		return nil
	case p.now && t.after != p.node:
		return ErrLent
	case p.ctx != nil && p.ctx.Err() != nil:
		return p.ctx.Err()
	case p.since.IsZero():
		p.since = time.Now()
	case loan != 0 && time.Since(p.since) > t.l.waitLimit && t.l.age(loan) > t.l.waitLimit:
		return ErrLent
	}
	return errWaits
}

// free reports whether nobody has the keys of a request, nor wants them before it. loan is one that is in its way.
func (t *turns) free(q *request) (free bool, loan uint64) {
	free, t.uses, t.after = true, t.uses[:0], ""
	borrowed := map[wantedKey]bool{}
	if b := q.unit.Borrowed(); b != nil {
		for i := range b.Loans {
			for _, k := range b.Loans[i].Keys {
				borrowed[wantedKey{k.DB, string(k.Key)}] = true
			}
		}
	}
	visit := func(db int, key []byte, u fsm.Use) {
		k := wantedKey{db, string(key)}
		if borrowed[k] {
			return
		}
		t.uses = append(t.uses, use{k, u.Writes})
		if number, node := t.m.KeyLoans.Borrower(db, key, u.Writes || q.position.lends); number != 0 {
			free, loan, t.after = false, number, both(t.after, node)
		}
		if w, wanted := t.wanted[k]; wanted && (w.alone || u.Writes) {
			free, t.after = false, both(t.after, w.after)
		}
		if t.all {
			free, t.after = false, severalNodes
		}
	}
	reach := fsm.NamedKeys
	for i := range q.unit.Ops {
		reach = max(reach, q.unit.Ops[i].Uses(visit))
	}
	for _, k := range q.position.keys {
		visit(k.DB, k.Key, fsm.Use{Writes: k.Writes})
	}
	if reach == fsm.SeesAll && q.position.seen == 0 {
		q.position.seen = t.m.Index()
	}
	switch {
	case reach == fsm.ChangesAll:
		if number := t.m.KeyLoans.Oldest(); number != 0 {
			free, loan = false, number
		}
		free = free && len(t.wanted) == 0 && !t.all
		t.all, t.after = t.all || !free, severalNodes
	case q.position.seen != 0 && t.m.KeyLoans.HiddenUntil(q.position.seen):
		free, loan, t.after = false, t.m.KeyLoans.Oldest(), severalNodes
	}
	return free, loan
}
