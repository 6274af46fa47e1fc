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
	// maxRunningBatches limits the batches of one node that hold or request key locks. More would add no
	// throughput, but they would outrun the write-backs, and a closed gate could not drain in time.
	maxRunningBatches = 256
	// batchCountsFor ends the share of a batch that is stuck, so that it does not stop other shards.
	batchCountsFor = time.Second
)

// admit waits until another batch may run. done must follow.
func (l *Coordinator) admit() (done func()) { return occupy(l.running, nil) }

// occupy acquires a semaphore until done is called, but at most for batchCountsFor. It returns nil
// after the timeout.
func occupy(places chan struct{}, timeout <-chan time.Time) (done func()) {
	select {
	case places <- struct{}{}:
	case <-timeout:
		return nil
	}
	expiry := time.AfterFunc(batchCountsFor, func() { <-places })
	return func() {
		if expiry.Stop() {
			<-places
		}
	}
}

// errBacklog means that a transaction has not run, because too many values are on their way between shards.
var errBacklog = errors.New("earlier transfers between shards are not complete")

// longestBacklog limits the retries after errBacklog.
const longestBacklog = 30 * time.Second

// copyingShare divides the free memory to give what a node's running transactions may copy. Beyond
// that, only those run that copy at most negligibleCopy bytes.
const copyingShare, negligibleCopy = 32, 16 << 10

// copiedInPlace returns the size of the values that have stayed with their participants, and that a command
// with several keys may copy there.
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

// A backlogTurn makes a node's transactions retry one at a time after errBacklog, in the order of their
// arrival. They hold no key locks while they wait.
type backlogTurn struct {
	l        *Coordinator
	deadline time.Time
	release  func()
}

// await follows an attempt that ended with errBacklog, and returns the result of that attempt.
func (t *backlogTurn) await(s *operation) error {
	if t.deadline.IsZero() {
		if t.deadline = time.Now().Add(longestBacklog); s.Held == 0 { // Others would wait for its lock.
			t.release = occupy(t.l.backlogged, time.After(longestBacklog))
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
