package store

import (
	"cmp"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/planted"
)

// A follower answers a read that must be new from its own memory. It asks the leader for its mark, which
// needs the same proof as the leader's own reads (follower_confirm.go), and waits until it has applied as much.
//
// A follower hears that entries are committed with the leader's next message, which may be a while in coming. The mark says
// it too: the replica's own Raft gets it as a message of the leader would be, with the entry before it, so that an entry of a
// replica whose log differs never counts.

// Mark is how far a leader was when it had proved that it leads.
type Mark struct {
	Index uint64 // up to which it had applied the log
	Entry uint64 // term of the entry there, 0 if it isn't known any more
	Term  uint64 // in which it leads
	Time  int64  // by its clock, Unix ms, after the question came: what expires, expires by that; 0: nobody has asked
}

// Mark returns how far a replica must have applied the log to have all that was acknowledged before this call. Only a
// leader can say.
func (g *Group) Mark() (m Mark, err error) { return g.MarkFor(0) }

// MarkFor is like Mark for a follower that is in FetchMark. The result is valid only there.
func (g *Group) MarkFor(view View) (m Mark, err error) {
	g.awaitReadable(nil)
	m.Term = g.Serving()
	if err := g.confirmFor(view); err != nil && !planted.On(planted.MarkWithoutProof) {
		return m, err
	}
	for handed := 0; ; handed++ {
		g.mu.RLock()
		index, due, err := g.machine.Index(), g.Blocked.waiters.Due(), cmp.Or(g.unusable, g.copying())
		g.mu.RUnlock()
		if err == nil && due && handed < mostHanded && !planted.On(planted.ReadBeforeWaiter) {
			err = g.propose(&fsm.Unit{}) // what is about to be handed to a waiter must not be seen: the next entry has it first
		} else if err == nil {
			return Mark{Index: index, Entry: g.termOf(index), Term: m.Term, Time: g.now()}, nil
		}
		if err != nil {
			return m, err
		}
	}
}

// mostHanded is how often an element may go from one waiter to the next before a mark. Others may always be on their way.
const mostHanded = 8

// termOf returns the term of an entry, 0 if the log has it no more.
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

// learn has the library hear from this node what the leader would send it. It refuses what doesn't fit its log.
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

// ReadIndex returns how far a replica must have applied the log to have all that was acknowledged before this call. Only a
// leader can say.
func (g *Group) ReadIndex() (uint64, error) {
	m, err := g.Mark()
	return m.Index, err
}

// applyWaiters wakes those who wait until an entry is applied.
type applyWaiters struct {
	waiting atomic.Int32 // all that the applier looks at while nobody does
	mu      sync.Mutex
	next    chan struct{} // closed with the next entry; nil: nobody waits for it
}

// notify says that an entry was applied.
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

func (l *applyWaiters) coming() <-chan struct{} {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.next == nil {
		l.next = make(chan struct{})
	}
	return l.next
}

// applyPoll is how often who waits looks by itself: the state machine doesn't get entries that are no commands.
const applyPoll = 5 * time.Millisecond

// AwaitApplied waits until this replica has applied the log up to an index of ReadIndex.
func (g *Group) AwaitApplied(index uint64, limit time.Duration) error {
	if !g.lacks(index) {
		return nil
	}
	return g.awaitApplied(time.Now().Add(limit), func() bool { return g.lacks(index) })
}

func (g *Group) awaitApplied(deadline time.Time, lacks func() bool) error {
	if planted.On(planted.ReadBeforeMark) {
		return nil
	}
	g.applyWaiters.waiting.Add(1)
	defer g.applyWaiters.waiting.Add(-1)
	for {
		coming := g.applyWaiters.coming()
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

// ReadHere runs a unit that only reads on this replica, which has all that was acknowledged before (Reach). now is the time of the mark: this
// node's clock may be wrong. False: the leader has to run it, for a key has expired by then and not yet by the group's time, or
// there is something to store, or keys are lent and come back with new values, or the shard stays
// locked for MaxLocalLag.
func (g *Group) ReadHere(u *fsm.Unit, now int64) bool {
	if !g.readLockWithin(MaxLocalLag) {
		return false
	}
	defer g.awaitDelivery()
	u.InSteps = true
	defer func() { // after the lock is released
		u.Finish(g.mu.RLocker())
		u.InSteps = false
	}()
	defer g.mu.RUnlock()
	if g.hides(u) && !planted.On(planted.LentKeyShown) {
		return false
	}
	return g.unusable == nil && g.copying() == nil && g.machine.Read(u, now, rand.Uint64())
}
