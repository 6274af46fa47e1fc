package fsm

import (
	"sync"
	"sync/atomic"

	"github.com/cespare/xxhash/v2"

	"github.com/quorate/quorate/resp"
)

// This file computes the replies to a forwarded batch at its sender, in case the primary's answer is
// lost. The sender has a Receipt for each batch in flight. If its replica applies operations that are
// marked with the batch's ticket (ticket.go), it gives them a reply buffer, and runs the batch's reads
// between them, as the primary does. The answer normally arrives first, and nothing is computed.
//
// The writes are always those that the replica has parsed from the entry, so a receipt cannot change
// the state. Running the sender's own copy of them would be simpler, but the replicas would diverge if
// it differed from the primary's.
//
// The alternative to receipts is to store the replies in the state until the sender has them, as ONCE
// does. Every replica would then compute and keep all replies, and they would not cover the reads.

// Receipts holds the receipts of one replica. It survives a replacement of the machine, and is safe
// for concurrent use, because sessions add receipts while entries are applied. Its lock is a leaf.
type Receipts struct {
	n        atomic.Int32 // len(byNumber)
	mu       sync.Mutex
	byNumber map[uint64]*Receipt
}

// Receipt collects what the log says about one forwarded batch, or about one write-back.
type Receipt struct {
	// Close ends the collection. It may be called repeatedly.
	Close func()

	proto    int
	batch    atomic.Pointer[func() *Unit] // Decodes the batch once. It is nil after Release.
	lost     atomic.Bool                  // The replica has skipped entries, or one did not match the batch.
	answered atomic.Bool                  // Nobody needs the batch's replies any more. It stops a read-only script.

	// Guarded by the shard's lock, as is the decoded batch.
	reached int          // The operations that have been answered, or have blocked.
	served  *resp.Writer // The reply to the last of them, if it has blocked and was served later.
	index   uint64       // Of the last entry that has any of them.
}

// Receipts returns the receipts of the batches that this node has forwarded to the shard's primary.
func (m *Machine) Receipts() *Receipts { return m.receipts }

// Expect returns a receipt for a batch that has not been sent yet. decode must return a new copy of the
// batch as its primary will run it, or nil. The caller must call Close.
func (s *Receipts) Expect(number uint64, proto int, decode func() *Unit) *Receipt {
	var u *Unit
	batch := func() *Unit {
		if u == nil {
			if u = decode(); u != nil {
				u.Flushed = &u.flushed
				u.storeReads(false)
			}
		}
		return u
	}
	r := &Receipt{proto: proto}
	r.Close = func() {
		r.answered.Store(true)
		s.set(number, nil)
	}
	r.batch.Store(&batch)
	s.set(number, r)
	return r
}

// ExpectWriteBack returns a receipt for the write-back of a cross-shard transaction that has not run yet.
// Its Served returns what the primary passes to store.GroupOptions.OnWriteBack, followed by the ID of a
// node. The caller must call Close.
func (s *Receipts) ExpectWriteBack(id string) *Receipt {
	return s.Expect(xxhash.Sum64String(escapeAs(id)), 2, nil)
}

// set adds a receipt, or removes one if r is nil.
func (s *Receipts) set(number uint64, r *Receipt) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.byNumber == nil {
		s.byNumber = map[uint64]*Receipt{}
	}
	if delete(s.byNumber, number); r != nil {
		s.byNumber[number] = r
	}
	s.n.Store(int32(len(s.byNumber)))
}

// find returns the receipt with a number, or nil. s may be nil.
func (s *Receipts) find(number uint64) *Receipt {
	if s == nil || s.n.Load() == 0 {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.byNumber[number]
}

// loseAll records that the replica will not apply some entries, because a snapshot replaces them.
func (s *Receipts) loseAll() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, r := range s.byNumber {
		r.lost.Store(true)
	}
}

// Release frees the batch after its answer has arrived. The receipt still collects the reply to its
// last command, which has blocked.
func (r *Receipt) Release() {
	r.answered.Store(true)
	r.batch.Store(nil)
}

// Lost reports whether the receipt can no longer show what has become of the batch.
func (r *Receipt) Lost() bool { return r.lost.Load() }

// unit returns the receipt's copy of the batch, or nil if it is no longer of use.
func (r *Receipt) unit() (u *Unit) {
	if batch := r.batch.Load(); batch != nil && !r.lost.Load() {
		if u = (*batch)(); u == nil {
			r.lost.Store(true)
		}
	}
	return u
}

// Served returns the reply with which a log entry has served the blocked command, and that entry's
// index. The reply is nil if there is none so far. known is false if the replica cannot tell. The
// caller holds the shard's lock.
func (r *Receipt) Served() (reply []byte, index uint64, known bool) {
	if r.served != nil {
		return r.served.Buf, r.index, true
	}
	return nil, 0, !r.lost.Load()
}

// Answer returns the batch with the answer that the log has given it, or nil if it has reached no
// operation. If the last one has blocked and was not served, its Waiter has ended as Deposed. known is
// false if the replica cannot tell. The caller holds the shard's lock, and may call Answer only once.
func (r *Receipt) Answer() (u *Unit, known bool) {
	if r.reached == 0 && r.served == nil {
		_, _, known = r.Served()
		return nil, known
	}
	if u = r.unit(); u == nil {
		return nil, false
	}
	if u.Index = r.index; r.served != nil {
		u.Waiter, r.reached = nil, len(u.Ops) // A command that was alone may have blocked without an entry.
		u.Reply.Append(r.served)
	}
	u.EndAt(r.reached)
	return u, true
}
