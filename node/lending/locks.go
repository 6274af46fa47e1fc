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

// A cross-shard transaction runs in one coordinating shard (Home). The keys in its other shards,
// the participants or lenders, stay locked until a write-back brings their new values.
//
// This file has both sides of the request with which a transaction locks a participant's keys and
// gets their values. A granted lock with its values is an fsm.Loan. If the client has used WATCH on
// keys in that shard, the request names its watch (WatchedPart), and fails with store.ErrWatched if
// they may have changed.
//
// Waiting for a lock can take long, and no RPC stays open for that: a connection allows only a few
// concurrent calls, and the write-backs that release locks must get through. After inlineReplyWait,
// the participant answers lockPending, and later sends the result in a call of its own (svcLent).

// lockID identifies a transaction's lock request in one shard.
type lockID struct {
	id    string
	group uint32
}

// lockResult is a participant's response to a lock request.
type lockResult struct {
	loan  fsm.Loan
	large store.Large // if non-zero, the values are too large and nothing was locked
	err   error

	declined bool // the request would have had to wait
}

// mayBeLocked reports whether the participant may hold the locks. It recognizes only the frequent
// refusals, and is true after any other error.
func (r *lockResult) mayBeLocked() bool {
	return r.large.Bytes == 0 && !errors.Is(r.err, store.ErrLent) && !errors.Is(r.err, store.ErrUnserved)
}

const (
	callTimeout      = 5 * time.Second // for calls that wait for at most one log entry
	lockPollInterval = 2 * time.Second // between checks that a lock request is still pending
)

// maxChargedWait is how much of a failed request's duration is charged to the retry budget. The
// rest counts as waiting for locks.
const maxChargedWait = time.Second

// lockOrder is a strategy for acquiring a transaction's locks. After a refusal, the transaction's
// next attempt uses the next strategy.
type lockOrder int

const (
	// allAtOnce asks all participants concurrently, and does not wait for other nodes'
	// transactions.
	allAtOnce lockOrder = iota
	// lowestFirst waits at the lowest shard, and then briefly at all others. Transactions that need
	// the same keys queue at the lowest shard, so the other locks are usually free soon.
	lowestFirst
	// oneByOne waits at each shard in ascending order, which cannot deadlock.
	oneByOne
)

// briefWait is how long a transaction may wait for a lock that it requests out of order.
const briefWait = 50 * time.Millisecond

// lockOptions limits a lock request. The zero value waits for the lock, and sets no size limit.
type lockOptions struct {
	// If maxBytes is non-zero, the request does not wait for other nodes' transactions. It also
	// locks nothing if the values take more memory than that, because their shard should then
	// coordinate the transaction.
	maxBytes int
	brief    bool // wait for at most briefWait
}

// lockAll locks the keys of all participants, and returns the time spent waiting. After an error,
// it releases the locks.
func (l *Coordinator) lockAll(tx fsm.Across, lenders []part, to coordinatingShard, in lockOrder) (loans []fsm.Loan, waited time.Duration, err error) {
	one := len(lenders)
	switch in {
	case allAtOnce:
		return l.lockConcurrently(tx, lenders, lockOptions{maxBytes: l.large.transferLimit(to)})
	case lowestFirst:
		one = 1
	}
	for i := range lenders[:one] {
		begun := time.Now()
		how := l.lock(tx, &lenders[i], lockOptions{})
		took := time.Since(begun)
		if how.err != nil {
			if l.abortLocks(tx, lenders[:i]); how.mayBeLocked() {
				l.abortLocks(tx, lenders[i:i+1])
			}
			return nil, waited + max(0, took-maxChargedWait), how.err
		}
		waited += took
		loans = append(loans, how.loan)
	}
	if one == len(lenders) {
		return loans, waited, nil
	}
	others, took, err := l.lockConcurrently(tx, lenders[one:], lockOptions{brief: true})
	if err != nil {
		l.abortLocks(tx, lenders[:one])
	}
	return append(loans, others...), waited + took, err
}

// lockConcurrently is like lockAll, and asks all participants at the same time. It returns
// errRefused if one declined to wait, and errRetry if one has values that are too large to
// transfer. Any other error takes precedence.
func (l *Coordinator) lockConcurrently(tx fsm.Across, lenders []part, on lockOptions) (loans []fsm.Loan, waited time.Duration, err error) {
	begun := time.Now()
	said := make([]lockResult, len(lenders))
	shardrpc.Each(len(lenders), func(i int) {
		// ErrLent means either that the participant declined to wait, or that a wait for a stuck
		// lock timed out. The latter takes at least retryLimit, which tells the two apart.
		if said[i] = l.lock(tx, &lenders[i], on); errors.Is(said[i].err, store.ErrLent) && time.Since(begun) < retryLimit {
			said[i].declined = true
		}
	})
	took := time.Since(begun)
	for i := range said {
		how := &said[i]
		switch {
		case how.large.Bytes > 0:
			l.large.remember(&lenders[i].keys[how.large.Key], how.large.Bytes)
			if err == nil || err == errRefused {
				err = errRetry // The shard with the large values can coordinate next time.
			}
		case how.declined:
			err = cmp.Or(err, errRefused)
		case how.err != nil && (err == nil || err == errRefused || err == errRetry):
			err = how.err
		}
		loans = append(loans, how.loan)
	}
	if err == nil {
		return loans, took, nil
	}
	for i := range said {
		if said[i].mayBeLocked() {
			l.abortLocks(tx, lenders[i:i+1])
		}
	}
	return nil, max(0, took-maxChargedWait), err
}

// lock locks a transaction's keys in one shard. After an error, the keys may still be locked; see
// mayBeLocked.
func (l *Coordinator) lock(tx fsm.Across, p *part, on lockOptions) (how lockResult) {
	tx.WaitersBefore = p.waitersBefore
	if g := l.n.Led(p.group); g != nil {
		watch, err := l.watchHeld(l.n.ID(), p.watch)
		if err != nil {
			return lockResult{err: err}
		}
		how = lockLocal(context.Background(), g, tx, p.keys, watch, on) // ends if the shard closes
	} else if to := l.n.Leader(p.group); to == nil {
		how.err = store.ErrNotLeader
	} else if p.watch != nil && p.watch.Node != to.ID {
		how.err = store.ErrWatched // The new primary does not know whether the keys changed.
	} else {
		how = l.lockRemote(to, tx, p, on)
	}
	how.err = lockError(how.err)
	return how
}

// lockLocal locks keys in a shard whose primary is on this node.
func lockLocal(ctx context.Context, g Group, tx fsm.Across, keys []fsm.NeededKey, watch *fsm.Watch, on lockOptions) (how lockResult) {
	switch {
	case on.maxBytes != 0:
		how.loan, how.large, how.err = g.LendNow(ctx, tx, keys, watch, on.maxBytes)
	case on.brief:
		soon, cancel := context.WithTimeout(ctx, briefWait)
		defer cancel()
		if how.loan, how.err = g.Lend(soon, tx, keys, watch); errors.Is(how.err, context.DeadlineExceeded) {
			how.err = store.ErrLent
		}
	default:
		how.loan, how.err = g.Lend(ctx, tx, keys, watch)
	}
	return how
}

// lockError makes an uncertain lock request retryable. That is safe even if the keys were locked,
// because the retry has a new ID.
func lockError(err error) error {
	if errors.Is(err, store.ErrUncertain) || errors.Is(err, store.ErrClosed) {
		return errRetry
	}
	return err
}

// watchHeld returns the watch that this node holds for a session of the given node, or nil if p is
// nil. It returns store.ErrWatched if this node does not hold that watch.
func (l *Coordinator) watchHeld(node string, p *WatchedPart) (*fsm.Watch, error) {
	if p == nil {
		return nil, nil
	}
	if w := l.n.HeldWatch(node, p.Number); w != nil && (node != l.n.ID() || p.Node == node) {
		return w, nil
	}
	return nil, store.ErrWatched
}

// lockRemote locks keys in a shard whose primary is on another node. serve.go describes the request
// and its flags.
func (l *Coordinator) lockRemote(to *slots.Node, tx fsm.Across, p *part, on lockOptions) lockResult {
	of, a := lockID{tx.ID, p.group}, &pendingLock{to.ID, make(chan lockResult, 1)}
	l.mu.Lock()
	l.pendingLocks[of] = a
	l.mu.Unlock()
	defer func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		delete(l.pendingLocks, of)
	}()
	req := appendTx(appendGroup(nil, p.group), tx)
	req = append(req, byteOf(p.watch != nil)|byteOf(on.maxBytes != 0)<<1|byteOf(on.brief)<<2)
	if p.watch != nil {
		req = appendNumber(req, p.watch.Number)
	}
	if on.maxBytes != 0 {
		req = appendNumber(req, uint64(on.maxBytes))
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
		return lockResult{err: err}
	}
	switch r.Byte() {
	case lockGranted:
		loan, err := r.loan(p.group)
		return lockResult{loan: loan, err: err}
	case lockTooLarge:
		return r.large(len(p.keys))
	}
	review := time.NewTicker(knob.ReviewWaiters.Time(lockPollInterval))
	defer review.Stop()
	for {
		select {
		case how := <-a.result:
			return how
		case <-l.n.Stopping():
			return lockResult{err: store.ErrClosed}
		case <-review.C:
			if there, err := l.isWaiting(to, of); there && err == nil {
				continue
			}
			select {
			case how := <-a.result: // It arrived during the check.
				return how
			default:
				return lockResult{err: store.ErrUncertain}
			}
		}
	}
}

// isWaiting asks a participant whether a lock request is still queued, or its result is being sent.
func (l *Coordinator) isWaiting(to *slots.Node, of lockID) (bool, error) {
	return l.question(to, askWaits, appendGroup(wire.AppendBytes(nil, of.id), of.group))
}

// failPendingLocks fails the lock requests to a disconnected node.
func (l *Coordinator) failPendingLocks(node string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, a := range l.pendingLocks {
		if a.node == node {
			a.deliver(lockResult{err: store.ErrUncertain})
		}
	}
}

// pendingLock is an unanswered lock request to another node.
type pendingLock struct {
	node   string
	result chan lockResult // capacity 1
}

// deliver passes a result to the requester. Only the first result counts.
func (a *pendingLock) deliver(how lockResult) {
	select {
	case a.result <- how:
	default:
	}
}

// Response types of svcLend.
const (
	lockPending byte = iota
	lockGranted
	lockTooLarge
)

// inlineReplyWait is how long a participant keeps the call open before it answers lockPending.
const inlineReplyWait = 20 * time.Millisecond

// maxQueued is how many transactions of other nodes may wait for keys here.
const maxQueued = 1 << 16

// queued is a transaction of another node that waits for keys here.
type queued struct {
	cancel context.CancelFunc
	ended  chan struct{} // closed when the lock is granted or the request has failed
}

// serveLend implements svcLend: it locks keys for another node's transaction.
func (l *Coordinator) serveLend(_ context.Context, from string, r *reader) ([]byte, error) {
	group := r.group()
	tx := r.tx()
	var watched *WatchedPart
	flags := r.Byte()
	on := lockOptions{brief: flags&4 != 0}
	if flags&1 != 0 {
		watched = &WatchedPart{Number: r.Number()}
	}
	if flags&2 != 0 {
		on.maxBytes = int(r.Number()&(1<<62-1)) | 1 // Never 0, which would mean "wait".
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
	case group == tx.Home, group > tx.Home && on.maxBytes == 0:
		return nil, errMalformed // Only shards below the coordinating one may wait, to avoid deadlock.
	case g == nil:
		return nil, store.ErrNotLeader
	case l.n.Map().Groups[tx.Home] == nil:
		return nil, store.ErrUnserved // Recovery could not ask for the transaction's outcome.
	}
	watch, err := l.watchHeld(from, watched)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(context.Background())
	of, s := lockID{tx.ID, group}, &l.serving
	q := &queued{cancel, make(chan struct{})}
	if !s.enqueue(from, of, q) {
		cancel()
		return nil, store.ErrOverloaded
	}
	now, later := make(chan lockResult), make(chan struct{})
	// Owned by Node. It stops when the keys are locked, the requester cancels, or the shard closes;
	// Close waits.
	begun := l.n.Spawn(func() {
		defer cancel()
		defer s.dequeue(from, of)
		how := lockLocal(ctx, g, tx, keys, watch, on)
		close(q.ended)
		select {
		case now <- how:
		case <-later:
			l.reportLockResult(from, of, how)
		}
	})
	if !begun {
		s.dequeue(from, of)
		cancel()
		return nil, store.ErrClosed
	}
	timer := time.NewTimer(inlineReplyWait)
	defer timer.Stop()
	select {
	case how := <-now:
		if how.err != nil {
			return nil, how.err
		}
		if how.large.Bytes > 0 {
			return appendNumber(appendNumber([]byte{lockTooLarge}, uint64(how.large.Bytes)), uint64(how.large.Key)), nil
		}
		return appendLoan([]byte{lockGranted}, &how.loan), nil
	case <-timer.C:
		close(later)
		return []byte{lockPending}, nil
	}
}

// reportLockResult sends a delayed result to the requester. If that node is unreachable or no
// longer needs the lock, recovery resolves it (recover.go).
func (l *Coordinator) reportLockResult(node string, of lockID, how lockResult) {
	if how.large.Bytes > 0 {
		how.err = store.ErrLent // svcLent cannot carry the size, so the requester retries.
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

// serveLent implements svcLent: it passes a delayed result to the lock request that waits for it.
func (l *Coordinator) serveLent(_ context.Context, _ string, r *reader) ([]byte, error) {
	of := lockID{id: r.text()}
	of.group = r.group()
	how := lockResult{err: errorOf(r.Byte())}
	if how.err == nil {
		how.loan, how.err = r.loan(of.group)
	}
	if r.Bad {
		return nil, errMalformed
	}
	l.mu.Lock()
	a := l.pendingLocks[of]
	l.mu.Unlock()
	if a != nil {
		a.deliver(how)
	}
	return nil, nil
}

// call sends a request to another node, in chunks if it is large, and returns the response. An
// undelivered request yields store.ErrNotLeader, and one that may have arrived store.ErrUncertain.
func (l *Coordinator) call(to *slots.Node, svc byte, req []byte) (*reader, error) {
	return l.callWithin(callTimeout, to, svc, req)
}

func (l *Coordinator) callWithin(timeout time.Duration, to *slots.Node, svc byte, req []byte) (*reader, error) {
	req, err := l.wrap(to, req)
	if err != nil {
		return nil, err
	}
	ctx, cancel := l.n.Mux().TransferContext(l.alive, to.ID, timeout)
	defer cancel()
	b, err := l.n.Mux().Call(ctx, to.ID, to.PeerAddr(), svc, req)
	return l.unwrap(to, b, err)
}

// callError converts a transport error to a store error.
func callError(err error) error {
	switch {
	case errors.Is(err, peer.ErrTooLarge):
		return store.ErrTooLarge
	case errors.Is(err, peer.ErrNotDelivered):
		return store.ErrNotLeader
	}
	return store.ErrUncertain
}

// unwrap decodes the status of a response, and fetches any remaining chunks.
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
