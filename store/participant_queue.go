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

// A cross-shard transaction locks ("lends") this shard's keys while it runs on their values in
// another shard, its coordinating shard. Until the results are written back, other requests could
// read outdated values or have their writes overwritten.
//
// Requests that need locked keys wait outside the log, in order of arrival. The proposer, the
// primary's goroutine that builds entries, sees the state on which its entry will run, so it knows
// which keys are locked. A request does not overtake an earlier one that needs the same key, unless
// both only read it; turns.next has the few exceptions. Unrelated requests proceed. Waiting inside
// the log would require every replica to maintain the queue.
//
// While no key is locked, this costs two comparisons per entry.

// queueForKeys holds the requests that wait for locked keys.
type queueForKeys struct {
	recheck atomic.Bool  // a request may be able to proceed, or may have timed out
	waits   atomic.Int64 // length of waiting

	vouched atomic.Pointer[vouched]

	queueMu sync.Mutex
	waiting []*request // in order of arrival
	last    uint64     // the last request.number that was assigned
}

// queuePosition describes how a request waits for keys.
type queuePosition struct {
	since time.Time    // when it began to wait; zero if it has not waited
	clock RunningClock // moves since forward by the time for which the process was frozen

	always bool            // it never waits
	locks  bool            // it will lock the keys
	node   string          // the node that drives its transaction
	now    bool            // it must not wait for other nodes' transactions; see turns.after
	ctx    context.Context // cancels the wait; may be nil
	keys   []fsm.NeededKey // for a request without operations, which only awaits its turn

	// seen is set for a request that enumerates keys. It waits for the locks from entries up to
	// this index, because transactions that were acknowledged before it arrived may have created
	// keys. It is 0 if the request names its keys or has not been examined yet.
	seen uint64
}

// waited returns how long the request has waited. A primary that was frozen thus has time to learn that
// it was replaced, before it fails the request.
func (p *queuePosition) waited() time.Duration {
	now := time.Now()
	_, frozen := p.clock.Passed(now)
	p.since = p.since.Add(frozen)
	return now.Sub(p.since)
}

// always reports whether the request bypasses all waiting and limits.
func (q *request) always() bool { return q.position != nil && q.position.always }

// lockWaitTimeout is how long a request waits for one lock before it fails. A transaction that waited
// longer would keep others from the keys that it has already locked.
const lockWaitTimeout = 5 * time.Second

// longestLock replaces lockWaitTimeout while a lock's coordinating shard answers. Its transaction
// is then only slow.
const longestLock = 30 * time.Second

// Vouch records the locks whose coordinating shards have just answered, so that requests wait
// longer for them (longestLock). Package node/lending asks those shards periodically while this
// shard has an old lock. Locks are identified by number, which is the index of the entry that took
// them.
func (l *Participant) Vouch(locks []uint64) { l.vouched.Store(&vouched{locks, time.Now()}) }

type vouched struct {
	locks []uint64
	at    time.Time
}

// progresses reports whether it is worth waiting longer for a lock.
func (l *Participant) progresses(lock uint64) bool {
	v := l.vouched.Load()
	return v != nil && time.Since(v.at) < stuckLock && slices.Contains(v.locks, lock) && l.age(lock) < longestLock
}

// wait submits a batch and waits for its result, like queue.submit, but ctx cancels the wait for
// keys. It is for requests that lock keys.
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
	return <-q.done // it is too late to withdraw it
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

// await waits until keys can be read and, unless upTo is 0, until the locks from entries up to that
// index are released. It queues an empty batch, which completes when its turn has come.
func (l *Participant) await(keys []fsm.NeededKey, upTo uint64) error {
	return l.queue.submit(&fsm.Unit{Reply: &resp.Writer{Discard: true}}, 64, &queuePosition{keys: keys, seen: upTo})
}

// beforeLockedRead returns what a read must do first, or nil if it can run now. The caller holds
// the shard's lock, and calls first after releasing it; done means that the batch was answered.
//
// A read that names a locked key goes through the log, where contention cannot starve it. A read
// that enumerates keys waits for the locks that existed when it arrived, and then runs normally.
// since is the log index at that time: pass 0 at first, and upTo afterward. A batch with
// Unit.ReadOnly cannot be logged, so it also waits for the keys that it names.
func (l *Participant) beforeLockedRead(u *fsm.Unit, since uint64) (first func(*fsm.Unit) (done bool, err error), upTo uint64) {
	m := l.state.machine
	if upTo = since; upTo == 0 {
		upTo = m.Index()
	}
	named, any := m.KeyLoans.Hides(u, upTo)
	switch {
	case !named && !any:
		return nil, upTo
	case fsm.AsksRegion(u) && m.KeyLoans.AllLocked() != 0:
		// Another region's query waits instead of going through the log. Inside an entry, it would
		// see changes whose deltas, which replicate them to that region, do not exist yet.
	case named && !u.ReadOnly:
		return func(u *fsm.Unit) (bool, error) { return true, l.primary.propose(u) }, upTo
	}
	var keys []fsm.NeededKey
	if named {
		keys = keysOf(u)
	}
	return func(*fsm.Unit) (bool, error) { return false, l.await(keys, upTo) }, upTo
}

// awaitLent waits for those of the keys that are locked against reads. WATCH calls it first.
// Otherwise, the write-back of a transaction that has already committed would count as a change
// after WATCH.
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

// keysOf returns the keys that a batch uses. The caller holds the shard's lock.
func keysOf(u *fsm.Unit) (keys []fsm.NeededKey) {
	for i := range u.Ops {
		u.Ops[i].Uses(func(db int, key []byte, _ fsm.Use) { keys = append(keys, fsm.NeededKey{DB: db, Key: key}) })
	}
	return keys
}

// lookAgain makes the proposer recheck the waiting requests.
func (l *Participant) lookAgain() {
	l.recheck.Store(true)
	l.queue.signal()
}

// admit returns the waiting and new requests that can be in the next entry, and queues the others.
// Only the proposer calls it.
func (l *Participant) admit(reqs []*request) []*request {
	// open counts the key locks, and asking the requests for new ones. Without either, no new
	// request has to wait.
	if !l.recheck.Load() && l.open.Load()+l.asking.Load() == 0 {
		return reqs
	}
	l.recheck.Store(false)
	l.queueMu.Lock()
	defer l.queueMu.Unlock()
	if len(l.waiting) == 0 && l.open.Load()+l.asking.Load() == 0 {
		return reqs
	}
	for _, q := range reqs {
		if q.from > 0 {
			q.number = 0 // a partly executed request comes first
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
	t := turns{l: l, m: l.state.machine, wanted: map[wantedKey]keyDemand{}, leads: l.primary.Serving() != 0}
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
		l.wakeLoop()
	}
	return passed
}

// refuseAll fails all requests that wait for keys.
func (l *Participant) refuseAll(err error) {
	l.queueMu.Lock()
	defer l.queueMu.Unlock()
	for _, q := range l.waiting {
		q.answer(err)
	}
	l.waiting = nil
	l.waits.Store(0)
}

// turns examines requests in order of arrival, and decides which may proceed.
type turns struct {
	l     *Participant
	m     *fsm.Machine
	leads bool // this replica is the primary, and has begun to serve

	wanted map[wantedKey]keyDemand // keys that earlier requests need
	all    bool                    // an earlier request needs all keys
	uses   []use                   // keys of the current request

	// after is the node for whose transactions the current request waits, or severalNodes, or "" if
	// it does not wait. A transaction first asks all shards for their locks at once, so it may hold
	// locks elsewhere (queuePosition.now). It may then wait only for transactions of its own node,
	// which node/lending orders. Waiting for any other could deadlock, so it gets ErrLent instead,
	// and its node requests the locks again, in order.
	after string
}

// severalNodes differs from every node ID.
const severalNodes = "*"

// both combines two values of turns.after.
func both(a, b string) string {
	switch {
	case a == "" || a == b:
		return b
	case b == "":
		return a
	}
	return severalNodes
}

// keyDemand describes how earlier requests need a key.
type keyDemand struct {
	exclusive bool   // exclusively, so others must not even read it
	after     string // as turns.after
}

type wantedKey struct {
	db  int
	key string
}

type use struct {
	wantedKey
	exclusive bool
}

// errWaits means that a request must keep waiting for its keys.
var errWaits = errors.New("the request waits for keys")

// next returns nil if it is a request's turn, errWaits if it has to wait, or the error that it
// gets.
func (t *turns) next(q *request) error {
	// A partly executed request has had its turn, unless others may have locked its keys since.
	if q.always() || q.from > 0 && !q.delayed {
		return nil
	}
	if !t.leads && t.m.KeyLoans.AllLocked() != 0 && q.unit.Configures() {
		// A new primary logs the shard's slots and limits before it serves. That must pass the lock
		// on all keys, which cannot be released until the primary serves.
		return nil
	}
	if q.position == nil {
		if len(t.wanted) == 0 && !t.all && !t.m.KeyLoans.Keeps(q.unit) { // the common case
			return nil
		}
		// A lease renewal may overtake waiting requests, because it delays none of them.
		if q.unit.OnlyRenews() && !t.m.KeyLoans.Keeps(q.unit) {
			return nil
		}
		q.position = &queuePosition{}
	}
	p := q.position
	if !p.since.IsZero() && !t.leads {
		return ErrNotLeader
	}
	free, lock := t.free(q)
	if free && !p.locks {
		return nil
	}
	after := t.after
	if p.locks {
		after = both(after, p.node)
	} else if slices.ContainsFunc(t.uses, func(u use) bool { return u.wantedKey != t.uses[0].wantedKey }) {
		// Through a request with several keys, a transaction could wait for one with which it has
		// no key in common. Their node has not ordered those two, so that wait could deadlock.
		after = severalNodes
	}
	// The request waits for its keys or is about to lock them, so later ones must queue behind it.
	for _, u := range t.uses {
		w := t.wanted[u.wantedKey]
		t.wanted[u.wantedKey] = keyDemand{w.exclusive || u.exclusive || p.locks, both(w.after, after)}
	}
	switch {
	case free:
		return nil
	case t.m.Staging().Loading():
		return ErrLoading
	case p.now && t.after != p.node:
		return ErrLent
	case p.ctx != nil && p.ctx.Err() != nil:
		return p.ctx.Err()
	case p.since.IsZero():
		p.since, p.clock.Longest = time.Now(), tickEvery/2
		p.waited()
	case p.waited() > t.l.waitLimit && lock != 0 && t.l.age(lock) > t.l.waitLimit && !t.l.progresses(lock):
		return ErrLent
	}
	return errWaits
}

// free reports whether a request's keys are neither locked nor needed by an earlier request. lock
// is the number of a key lock that blocks it, if any. It also sets t.uses and t.after for the
// request.
func (t *turns) free(q *request) (free bool, lock uint64) {
	free, t.uses, t.after = true, t.uses[:0], ""
	// A transaction that this shard coordinates brings along the keys that it has locked in other
	// shards. It does not wait for those.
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
		if number, node := t.m.KeyLoans.Borrower(db, key, u.Writes || q.position.locks); number != 0 {
			free, lock, t.after = false, number, both(t.after, node)
		}
		if w, wanted := t.wanted[k]; wanted && (w.exclusive || u.Writes) {
			free, t.after = false, both(t.after, w.after)
		}
		if t.all {
			free, t.after = false, severalNodes
		}
	}
	// reach tells whether the batch uses only the keys that it names, may read any key (SeesAll),
	// or may change all keys (ChangesAll).
	reach := fsm.NamedKeys
	for i := range q.unit.Ops {
		reach = max(reach, q.unit.Ops[i].Uses(visit))
	}
	for _, k := range q.position.keys {
		visit(k.DB, k.Key, fsm.Use{Writes: k.Writes})
	}
	// A transaction that writes must also wait for the keys that its reads may reach through a
	// value, as a time series names the source of its compaction rule.
	for i := 0; reach != fsm.NamedKeys && i < len(q.unit.Ops); i++ {
		t.m.LinkedReads(&q.unit.Ops[i], func(db int, key []byte, u fsm.Use) {
			if visit(db, key, u); !free {
				t.after = severalNodes // No node has ordered its transactions by this key.
			}
		})
	}
	if reach == fsm.SeesAll && q.position.seen == 0 {
		q.position.seen = t.m.Index()
	}
	switch {
	case t.m.KeyLoans.AllLocked() != 0: // Even internal operations wait, such as the import of slots.
		number, node := t.m.KeyLoans.Borrower(0, nil, true)
		free, lock, t.after = false, number, both(t.after, node)
	case reach == fsm.ChangesAll:
		if number := t.m.KeyLoans.Oldest(); number != 0 {
			free, lock = false, number
		}
		free = free && len(t.wanted) == 0 && !t.all
		t.all, t.after = t.all || !free, severalNodes
	case q.position.seen != 0 && t.m.KeyLoans.HiddenUntil(q.position.seen):
		free, lock, t.after = false, t.m.KeyLoans.Oldest(), severalNodes
	}
	return free, lock
}
