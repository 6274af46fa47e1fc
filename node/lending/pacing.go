package lending

import (
	"errors"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/store"
)

// This file keeps a node's cross-shard transactions from flooding the shards. Each one locks keys
// in several shards and copies their values, so this file limits how many run at once, and how fast
// they retry.
//
// A shard rejects transactions during a slot handover and under the lock on all keys. Each retry may
// lock and unlock keys in the other shards, so many clients would flood the shards that must drain. The
// rejected transactions of a node therefore share one rate of retries, until one of them gets through.
//
// They cannot queue at the shard instead, because it waits for the keys that they hold elsewhere.

// longestRejectedPause bounds the delay of a transaction that no other one wakes.
const longestRejectedPause = time.Second

// rejected paces those transactions. It is safe for concurrent use, and its zero value is ready.
type rejected struct {
	mu      sync.Mutex
	count   int           // The transactions between enter and leave.
	resumed chan struct{} // Closed by leave. It may be nil.
}

// enter counts a transaction at its first rejection.
func (r *rejected) enter() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.count++
}

// pause delays a retry in proportion to the number of other rejected transactions.
func (r *rejected) pause(stop <-chan struct{}) {
	r.mu.Lock()
	if r.resumed == nil {
		r.resumed = make(chan struct{})
	}
	resumed, longest := r.resumed, min(time.Duration(r.count-1)*retryAfter, longestRejectedPause)
	r.mu.Unlock()
	select {
	case <-time.After(rand.N(longest + 1)):
	case <-resumed:
	case <-stop:
	}
}

// leave undoes enter, and ends the pauses of the others.
func (r *rejected) leave() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.count--; r.resumed != nil {
		close(r.resumed)
		r.resumed = nil
	}
}

const (
	// maxRunningBatches limits the batches of one node that hold or request key locks. A batch is a
	// set of transactions that need the same keys, and share their locks and their log entry. More
	// would add no throughput. They would lock keys faster than committed transactions write their
	// results back and unlock them, and a slot handover, which waits for those locks, would time out.
	maxRunningBatches = 256
	// longestHold is the time after which a semaphore is released automatically. Otherwise, batches
	// that wait for an unavailable shard could use it up, and block transactions on other shards.
	longestHold = time.Second
)

// admit waits until another batch may run. The caller must call done when the batch has ended.
func (l *Coordinator) admit() (done func()) { return acquire(l.running, nil) }

// acquire holds a semaphore until done is called, but at most for longestHold. It returns nil if
// the timeout comes first.
func acquire(semaphore chan struct{}, timeout <-chan time.Time) (done func()) {
	select {
	case semaphore <- struct{}{}:
	case <-timeout:
		return nil
	}
	expiry := time.AfterFunc(longestHold, func() { <-semaphore })
	return func() {
		if expiry.Stop() {
			<-semaphore
		}
	}
}

// errBacklog means that a transaction has not run, because the values that earlier ones are copying
// between shards already take too much memory.
var errBacklog = errors.New("earlier transfers between shards are not complete")

// longestBacklog limits the retries after errBacklog.
const longestBacklog = 30 * time.Second

// copyBudgetDivisor sets the budget for the values that running transactions copy, if the process has
// a memory limit: the free memory divided by this number. While they exceed it, a further transaction
// gets errBacklog, unless it copies at most negligibleCopy bytes.
const copyBudgetDivisor, negligibleCopy = 32, 16 << 10

// copiedInPlace returns the bytes that count toward that budget although they are not transferred.
// A participating shard may lock a large value without sending it, and run the transaction's
// commands on it later. If such a command has several keys (Tied), as COPY does, it may duplicate
// the value there. loans has each participant's response to the lock request.
func copiedInPlace(loans []fsm.Loan, participants []part) (bytes int64) {
	for i := range loans {
		kept, _ := loans[i].Prepared()
		sizes := map[string]int{}
		for _, k := range kept {
			sizes[string(k.Key)] = max(sizes[string(k.Key)], k.Bytes)
		}
		for _, k := range participants[i].keys {
			if k.Tied {
				bytes += int64(sizes[string(k.Key)])
			}
		}
	}
	return bytes
}

// A backlogTurn makes a node's transactions retry one at a time after errBacklog, in the order of
// their arrival. A turn lasts at most longestHold, after which the next one begins beside it. The
// failed attempt has released its key locks, so waiting blocks no keys.
type backlogTurn struct {
	l        *Coordinator
	deadline time.Time
	release  func()
}

// await is called after each attempt that ended with errBacklog. The first call waits for the
// transaction's turn. It returns errBacklog to request a retry, or store.ErrOverloaded once
// longestBacklog has passed.
func (t *backlogTurn) await(s *operation) error {
	if t.deadline.IsZero() {
		// An operation that holds the lock on all keys (Held) skips the queue, because the
		// transactions ahead of it would be waiting for that lock.
		if t.deadline = time.Now().Add(longestBacklog); s.Held == 0 {
			t.release = acquire(t.l.backlogged, time.After(longestBacklog))
		}
	}
	if !time.Now().Before(t.deadline) {
		return store.ErrOverloaded
	}
	return errBacklog
}

func (t *backlogTurn) end() {
	if t.release != nil {
		t.release()
	}
}
