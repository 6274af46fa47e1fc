package store

import (
	"cmp"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/fsm"
)

// This file implements linearizable reads at followers (Raft's ReadIndex). The follower asks the
// leader for its log position, called a mark, waits until it has applied the log up to there, and
// reads its own state. A mark needs the same proof of leadership as a read at the leader
// (follower_confirm.go).
//
// The leader's next message with the commit index may take a while, so the follower passes the mark
// to its own Raft instance as an empty AppendEntries request. The request names the marked entry's
// index and term, so a follower with a conflicting log commits nothing.

// Mark is a read index: the log position of a leader after it has confirmed its leadership.
type Mark struct {
	Index uint64 // the leader's applied index
	Entry uint64 // term of the entry at Index, or 0 if it was compacted
	Term  uint64 // the leader's term
	// Time is the leader's time after the request arrived, in Unix ms. It decides which keys have
	// expired. It is 0 in an unsolicited mark (FlushCommit).
	Time int64
}

// Mark returns a log position that covers all writes acknowledged before the call. It fails unless
// this replica is the leader.
func (g *Group) Mark() (m Mark, err error) { return g.MarkFor(0) }

// MarkFor is like Mark for a follower in FetchMark, which collects the proof of leadership itself
// to save a round trip. view is a fingerprint of the term, leader and voters that the follower
// knows. If it matches the leader's own, the leader asks nobody, so the mark is valid only together
// with that follower's proof.
func (g *Group) MarkFor(view View) (m Mark, err error) {
	// A command such as FLUSHDB may have locked the whole shard (all_keys_lock.go). Reads at
	// followers must wait for it too.
	g.awaitReadable(nil)
	m.Term = g.Serving()
	if err := g.confirmFor(view); err != nil {
		return m, err
	}
	for handed := 0; ; handed++ {
		g.mu.RLock()
		index, due, err := g.machine.Index(), g.Blocked.waiters.Due(), cmp.Or(g.unusable, g.copying())
		g.mu.RUnlock()
		if err == nil && due && handed < maxWaiterRounds {
			// A write may have pushed elements for which clients are blocked, as with BLPOP. Reads
			// must not see those, so an empty entry serves the clients first.
			err = g.propose(&fsm.Unit{})
		} else if err == nil {
			return Mark{Index: index, Entry: g.termOf(index), Term: m.Term, Time: g.now()}, nil
		}
		if err != nil {
			return m, err
		}
	}
}

// maxWaiterRounds limits the entries that serve blocked clients before a mark is returned. Elements
// could otherwise pass from one blocked client to the next indefinitely.
const maxWaiterRounds = 8

// termOf returns the term of an entry, or 0 if it is no longer in the log.
func (g *Group) termOf(index uint64) uint64 {
	var l raft.Log
	if g.logs.GetLog(index, &l) != nil {
		return 0
	}
	return l.Term
}

// Reach waits until this replica has applied the log up to a leader's mark.
func (g *Group) Reach(m Mark, limit time.Duration) error {
	g.expect(m)
	return g.AwaitApplied(m.Index, limit)
}

// ReachSoon is like Reach for a read that the leader could answer instead. It returns false after
// MaxLocalLag, even if a script holds the shard's lock.
func (g *Group) ReachSoon(m Mark) bool {
	g.expect(m)
	deadline := time.Now().Add(MaxLocalLag)
	lacks := func() bool { return g.lacksWithin(m.Index, time.Until(deadline)) }
	return g.Lag() <= MaxLocalLag && (!lacks() || g.awaitApplied(deadline, lacks) == nil)
}

// expect records that the log is committed up to a mark.
func (g *Group) expect(m Mark) {
	if g.progress.expect(m.Index); m.Entry != 0 && g.raft.CommitIndex() < m.Index {
		g.learn(m)
	}
}

// learn advances the commit index to a mark, by injecting the request that the leader would send.
// The library rejects the request if it does not match the local log.
func (g *Group) learn(m Mark) {
	own, ok := g.trans.(interface{ Offer(request any) })
	addr, leader := g.raft.LeaderWithID()
	if !ok || leader == "" || leader == g.id || g.raft.CurrentTerm() != m.Term {
		return
	}
	// The main loop may be waiting for the disk. If this fails, the leader's next message follows.
	own.Offer(&raft.AppendEntriesRequest{
		RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(leader), Addr: g.trans.EncodePeer(leader, addr)},
		Term:      m.Term, PrevLogEntry: m.Index, PrevLogTerm: m.Entry, LeaderCommitIndex: m.Index,
	})
}

// ReadIndex is like Mark, but returns only the index.
func (g *Group) ReadIndex() (uint64, error) {
	m, err := g.Mark()
	return m.Index, err
}

// applyWaiters wakes the goroutines that wait for an entry to be applied.
type applyWaiters struct {
	waiting atomic.Int32 // their number, so that notify needs no lock if there are none
	mu      sync.Mutex
	next    chan struct{} // closed when the next entry is applied; created on demand
}

// notify signals that an entry was applied.
func (l *applyWaiters) notify() {
	if l.waiting.Load() == 0 {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.next != nil {
		close(l.next)
		l.next = nil
	}
}

func (l *applyWaiters) nextApplied() <-chan struct{} {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.next == nil {
		l.next = make(chan struct{})
	}
	return l.next
}

// applyPoll is the polling interval of awaitApplied. Entries other than commands bypass the state
// machine, and so cause no notification.
const applyPoll = 5 * time.Millisecond

// AwaitApplied waits until this replica has applied the log up to an index of ReadIndex.
func (g *Group) AwaitApplied(index uint64, limit time.Duration) error {
	if !g.lacks(index) {
		return nil
	}
	return g.awaitApplied(time.Now().Add(limit), func() bool { return g.lacks(index) })
}

func (g *Group) awaitApplied(deadline time.Time, lacks func() bool) error {
	g.applyWaiters.waiting.Add(1)
	defer g.applyWaiters.waiting.Add(-1)
	for {
		coming := g.applyWaiters.nextApplied()
		if !lacks() {
			return nil
		}
		if time.Now().After(deadline) {
			return ErrNotLeader
		}
		select {
		case <-coming:
		case <-g.stopped:
			return ErrClosed
		case <-time.After(applyPoll):
		}
	}
}

// ReadHere runs a read-only batch on a replica that has reached a mark (see Reach). now is the
// mark's time, because the local clock may be wrong.
//
// It returns false if the leader must run the batch: a key has expired by now but not by the latest
// time in the log, the read has something to store, a cross-shard transaction has locked its keys
// for writing, or the state is unusable or stays locked for MaxLocalLag. In the first case, the
// leader must commit the time, or a successor with a slower clock could revive the key.
func (g *Group) ReadHere(u *fsm.Unit, now int64) bool {
	if !g.readLockWithin(MaxLocalLag) {
		return false
	}
	// Notifications that the read causes must reach the other nodes before the client gets its
	// reply.
	defer g.awaitDelivery()
	// Read may leave the rest of a long read to Finish, which lets writes run between its steps.
	u.InSteps = true
	defer func() { // after the lock is released
		u.Finish(g.mu.RLocker())
		u.InSteps = false
	}()
	defer g.mu.RUnlock()
	if g.hides(u) {
		return false
	}
	return g.unusable == nil && g.copying() == nil && g.machine.Read(u, now, rand.Uint64())
}
