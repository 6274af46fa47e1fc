package store

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/slots/hashslot"
)

// Commands such as DBSIZE and FLUSHDB, and transactions with search queries, must see or change all
// shards at one moment. They name no keys to lock, so they lock each shard as a whole at its gate,
// the point at which the primary admits commands.
//
// The lock on all keys gives one operation a shard to itself. It closes the primary's gate, and
// waits until the shard has drained: earlier commands have finished, and cross-shard transactions
// have released their key locks. Reads at followers, cross-shard reads and queries respect it too.
//
// The lock is not in the log, so it ends with the primary's term, with the holder's node, or after
// its lifetime. A shard therefore never waits for another that has lost its majority. In return,
// each step of the holder (a batch that it runs in the shard) is refused unless the lock has lasted
// until then, and keeps the gate closed while it runs. The operation thus sees all shards as they
// were when it took the last lock.
//
// An operation that changes all keys must also hide its commit until every shard has applied it. For
// that time, it makes the lock durable (fsm/lending_all_keys.go).

// AllKeysLock describes a request for the lock.
type AllKeysLock struct {
	Holder   uint64 // The fsm.Unit.Held of the operation's steps. It must not be zero.
	Node     string // The node that runs the operation.
	Shared   bool   // Others may still read.
	Lifetime time.Duration
}

// holding is the state of a closed gate that has a holder.
type holding struct {
	node     string
	lifetime time.Duration
	frozen   atomic.Bool // The shard has drained. An exclusive lock then stops keys from expiring.

	mu          sync.Mutex
	term, epoch uint64 // Of the primary and of its slots. They are zero until the shard has drained.
	steps       int    // Those that are running.
	ended       bool
	timer       *time.Timer
}

// begin records that the shard has drained, and calls end after the lifetime, if there is one.
func (h *holding) begin(term, epoch uint64, end func()) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.term, h.epoch = term, epoch; h.lifetime > 0 {
		h.timer = time.AfterFunc(h.lifetime, end)
	}
}

// lasts reports whether the lock has been held since the shard drained, in the given term.
func (h *holding) lasts(term uint64) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return !h.ended && term != 0 && h.term == term
}

// addStep counts a step, unless the lock has not lasted or the slots have changed.
func (h *holding) addStep(term, epoch uint64) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.ended || term == 0 || h.term != term || h.epoch != epoch {
		return false
	}
	h.steps++
	return true
}

// finish ends one step, or the lock itself if steps is 0. It reports whether all of them have ended.
func (h *holding) finish(steps int) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.steps, h.ended = h.steps-steps, h.ended || steps == 0; h.ended && h.timer != nil {
		h.timer.Stop()
	}
	return h.ended && h.steps == 0
}

const (
	shortestDrain = 100 * time.Millisecond
	longestDrain  = time.Second
	// stuckLock is the age from which a key lock may be waiting for an unavailable shard.
	stuckLock = 3 * time.Second
)

// DrainTimeout returns how long a closed gate should wait for earlier commands and key locks. It is
// twice the previous wait, within limits, so that slow links or disks cannot make every attempt
// fail.
func (g *Group) DrainTimeout() time.Duration {
	return min(max(2*time.Duration(g.gate.drained.Load()), shortestDrain), longestDrain)
}

// LockAllKeys takes the lock. It returns context.DeadlineExceeded if the shard is busy. It returns
// ErrLent, without closing the gate, if the oldest key lock (loan) of a cross-shard transaction
// seems stuck, because the shard could not drain then.
func (g *Group) LockAllKeys(ctx context.Context, lock AllKeysLock) error {
	if loans := g.Loans(); len(loans) > 0 && loans[0].Age > stuckLock && !g.Participant.progresses(loans[0].Number) {
		return ErrLent
	}
	c := &closedGate{held: lock.Holder, reads: lock.Shared, holding: holding{node: lock.Node, lifetime: lock.Lifetime}}
	c.slots.Add(0, hashslot.Count-1)
	_, err := g.closeGate(ctx, g.DrainTimeout(), c)
	return err
}

// UnlockAllKeys ends the lock of a holder, and reports whether it has lasted until now.
func (g *Group) UnlockAllKeys(holder uint64) (lasted bool) {
	c := g.gate.closed.Load()
	if c == nil || holder == 0 || c.held != holder {
		return false
	}
	lasted = c.lasts(g.Serving())
	g.gate.release(c, 0)
	return lasted
}

// UnlockAllKeysOf ends the lock if the given node holds it. "" stands for any node. It is called
// when that node has disconnected, or this replica is no longer the primary.
func (g *Group) UnlockAllKeysOf(node string) {
	if c := g.gate.closed.Load(); c != nil && (node == "" || c.node == node) {
		g.UnlockAllKeys(c.held)
	}
}

func (g *Group) slotEpoch() (epoch uint64) {
	g.View(func(m *fsm.Machine) { _, epoch = m.Owned() })
	return epoch
}

// beginHeld starts a step of a holder. It returns ErrNotLeader if the lock has not lasted, or if
// the shard's slots have changed since. Otherwise, the caller must call end.
func (g *Group) beginHeld(holder uint64) (end func(), err error) {
	c := g.gate.closed.Load()
	if c == nil || c.held != holder || !c.addStep(g.Serving(), g.slotEpoch()) {
		return nil, ErrNotLeader
	}
	return func() { g.gate.release(c, 1) }, nil
}

// release calls holding.finish, and opens the gate if nothing is left.
func (g *gate) release(c *closedGate, steps int) {
	if !c.finish(steps) || !g.closed.CompareAndSwap(c, nil) {
		return
	}
	if c.held != 0 {
		g.notBefore = time.Now().Add(min(time.Since(c.since), longestDrain) + shortestGap)
	}
	g.clock.resume()
	close(c.opened)
	<-g.turn
}

// admits reports whether a cross-shard transaction passes the closed gate. The holder's own always
// does. Under a shared lock, so does any read-only one, because it may be running on behalf of the
// holder. It passes only once the shard has drained, so that it cannot delay the lock.
func (c *closedGate) admits(holder uint64, writes bool) bool {
	return holder != 0 && holder == c.held || c.reads && !writes && c.frozen.Load()
}

// Cross-shard transactions do not queue at the gate, so consecutive locks must leave them a gap. They need
// all of their shards open at once. The gap is therefore left by the first shard, which every holder locks
// before the others.

// TakeRejected reports whether a lock has rejected a cross-shard transaction since the last call. The
// holder must then call LeaveGap in the first shard.
func (g *Group) TakeRejected() bool { return g.gate.rejected.Swap(false) }

// LeaveGap delays the next lock by about as long as the previous one has lasted.
func (g *Group) LeaveGap() { g.gate.gapWanted.Store(true) }

// shortestGap is longer than the pause between two attempts of a cross-shard transaction.
const shortestGap = 5 * time.Millisecond

// awaitGap waits until the gate may close again. The caller holds the semaphore g.turn. The
// commands that waited for the previous holder enter first, because consecutive locks would
// otherwise starve them.
func (g *gate) awaitGap(ctx context.Context) {
	if wait := time.Until(g.notBefore); g.gapWanted.Swap(false) && wait > 0 {
		retry.Sleep(ctx, wait)
	}
	for g.queued.Load() > 0 && ctx.Err() == nil {
		retry.Sleep(ctx, gatePoll)
	}
}

// exclusive returns the closed gate if a holder keeps others from reading, or else nil.
func (g *gate) exclusive() *closedGate {
	if c := g.closed.Load(); c != nil && c.held != 0 && !c.reads {
		return c
	}
	return nil
}

// awaitReadable is for the reads that do not pass the gate. It waits for the current holder only,
// because a later one comes after the read. It returns false if cancel was closed first.
func (g *Group) awaitReadable(cancel <-chan struct{}) bool {
	if c := g.gate.exclusive(); c != nil {
		select {
		case <-c.opened:
		case <-g.stopped:
		case <-cancel:
			return false
		}
	}
	return true
}

// confirmReadable is awaitReadable followed by Confirm.
func (g *Group) confirmReadable(ctx context.Context) error {
	if !g.awaitReadable(ctx.Done()) {
		return ErrKeysLocked
	}
	return g.Confirm()
}
