package store

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/slots/hashslot"
)

// gate delays client commands for hash slots that are being handed to another shard. The old shard
// seals such slots with a log entry, after which it no longer serves them. Without the gate,
// commands would be refused in the middle of a pipeline, before there is a new owner to redirect
// them to.
//
// The lock on all keys, which makes commands such as FLUSHDB atomic across shards, also closes the
// gate (all_keys_lock.go). Its holder puts an ID into fsm.Unit.Held of its own batches, so that
// they can run while the others wait. Consecutive closings must not starve clients. The commands
// that waited therefore enter before the gate closes again. Cross-shard transactions retry instead
// of waiting, so if the lock has rejected one, its holder asks for a delay (a "gap") before the
// next closing.
//
// Closing the gate waits for the commands that have already entered, because they must be in the
// log before the shard gives up the slots. Running commands are counted in one of two counters.
// Closing switches new commands to the other one, so the old one reaches zero under any load. A
// read-write lock would instead block all slots for the duration of the slowest command.
//
// Commands also wait, up to sealedTimeout, for slots that the shard has sealed without knowing
// their current owner. A new leader soon resolves those.
type gate struct {
	needed atomic.Bool // whether all clients' commands use the gate; see note
	phase  atomic.Uint32
	inside [2]atomic.Int64
	queued atomic.Int64               // commands that wait for the closed gate; see awaitGap
	turn   chan struct{}              // a semaphore, held by the caller that closes the gate
	closed atomic.Pointer[closedGate] // nil while the gate is open
	sealed atomic.Pointer[closedGate] // nil if no slots are sealed

	clock     openClock    // keeps leases from expiring while the gate is closed (lease_clock.go)
	drained   atomic.Int64 // how long the last closing waited; see DrainTimeout
	notBefore time.Time    // the end of the gap, if one is wanted; guarded by turn
	rejected  atomic.Bool  // the lock has rejected a cross-shard transaction; see TakeRejected
	gapWanted atomic.Bool  // the next closing waits until notBefore; see LeaveGap
}

// closedGate describes which commands a gate holds back. opened is closed when they may pass.
type closedGate struct {
	slots  fsm.SlotSet
	held   uint64 // batches with this fsm.Unit.Held pass, unless it is 0
	reads  bool   // reads pass
	opened chan struct{}
	since  time.Time
	holding
}

// holds reports whether a batch must wait for the closed gate. That includes operations that may
// touch any slot, but not internal commands or replies that are already known (Raw).
func (c *closedGate) holds(u *fsm.Unit) bool {
	if c.reads && !u.Writes() {
		return false
	}
	for i := range u.Ops {
		if op := &u.Ops[i]; op.Raw == nil && !op.Internal() && (op.Slot <= 0 && op.Across == nil || c.has(op)) {
			return true
		}
	}
	return false
}

// has reports whether an operation has keys in one of the slots.
func (c *closedGate) has(op *fsm.Op) bool {
	return c.slots.Has(uint16(op.Slot)) || slices.ContainsFunc(op.Across, c.slots.Has)
}

// names reports whether a batch has a client command with keys in one of the slots. It is the check
// for sealed slots, for which commands without keys do not wait.
func (c *closedGate) names(u *fsm.Unit) bool {
	for i := range u.Ops {
		if op := &u.Ops[i]; !op.Internal() && slotKnown(op) && c.has(op) {
			return true
		}
	}
	return false
}

// slotKnown reports whether op.Slot is the slot of the operation's keys. The value 0 can also mean
// that the slot was not computed, so it is checked against the keys.
func slotKnown(op *fsm.Op) bool {
	if op.Slot != 0 || op.Across != nil {
		return op.Slot >= 0
	}
	if op.Cmd == nil {
		return slices.ContainsFunc(op.Tx, func(one fsm.Op) bool { return one.Slot == 0 && slotKnown(&one) })
	}
	keys, _ := op.Cmd.AppendKeys(nil, op.Args)
	return len(keys) > 0 && hashslot.Of(op.Args[keys[0]]) == 0
}

// sealedTimeout is how long a command waits for a sealed slot. It allows for about one election in
// the control group.
const sealedTimeout = 1500 * time.Millisecond

// enter blocks until a batch may pass, and reports whether it had to wait. The caller must then
// call leave with the returned phase.
func (g *gate) enter(u *fsm.Unit, stopped <-chan struct{}) (phase uint32, waited bool) {
	var late <-chan time.Time
	queued, timedOut := false, false
	setQueued := func(now bool) {
		if now && !queued {
			g.queued.Add(1)
		} else if queued && !now {
			g.queued.Add(-1)
		}
		queued = now
	}
	for {
		phase = g.phase.Load() & 1
		g.inside[phase].Add(1)
		c := g.closed.Load() // Count first: closeGate sets closed and then reads the counter.
		if setQueued(c != nil && c.holds(u)); !queued {
			if c = g.sealed.Load(); c == nil || timedOut || !c.names(u) {
				return phase, waited
			}
			if late == nil {
				late = time.After(sealedTimeout)
			}
		}
		g.inside[phase].Add(-1)
		waited = true
		select {
		case <-c.opened:
		case <-late: // The command will get TRYAGAIN, but must not pass a closed gate.
			timedOut = true
		case <-stopped: // The group will report that it is closed.
			g.inside[phase].Add(1)
			setQueued(false)
			return phase, true
		}
	}
}

// pass is like enter for a cross-shard transaction, but returns false instead of waiting. held is
// the transaction's fsm.Unit.Held, or 0. If it passes, the caller must call leave.
func (g *gate) pass(slots []uint16, held uint64, writes bool) (phase uint32, open bool) {
	phase = g.phase.Load() & 1
	g.inside[phase].Add(1)
	if c := g.closed.Load(); c != nil && !c.admits(held, writes) && slices.ContainsFunc(slots, c.slots.Has) {
		if c.held != 0 {
			g.rejected.Store(true)
		}
		g.inside[phase].Add(-1)
		return 0, false
	}
	return phase, true
}

// seal sets the sealed slots, or clears them if slots is nil. The apply loop calls it.
func (g *gate) seal(slots *fsm.SlotSet) {
	old := g.sealed.Load()
	if old == nil && slots == nil || old != nil && slots != nil && old.slots == *slots {
		return
	}
	var next *closedGate
	if slots != nil {
		next = &closedGate{slots: *slots, opened: make(chan struct{})}
	}
	g.sealed.Store(next)
	if old != nil {
		close(old.opened)
	}
}

// note is called after the state has changed. It makes all clients' commands use the gate once the
// shard has its own set of slots or has search indexes, because a migration or a transaction with
// queries can then close it. Only the single shard of a server in plain (non-cluster) mode can have
// neither. There, only batches with fsm.Unit.Unsharded use the gate.
func (g *gate) note(m *fsm.Machine) {
	if owned, _ := m.Owned(); (owned != nil || len(m.Search().All()) > 0) && !g.needed.Load() {
		g.needed.Store(true)
	}
}

func (g *gate) leave(phase uint32) { g.inside[phase].Add(-1) }

// gatePoll is how often closeGate checks whether earlier commands have finished.
const gatePoll = 100 * time.Microsecond

// Hold blocks client commands for slots until open is called. It returns once earlier commands have
// finished and no key in the slots is locked by a cross-shard transaction. That wait times out
// after limit, plus a grace period if writes are being delayed for the undelivered changes of a
// change capture (backlog.go). After an error, the gate is open. Callers take turns, and each one's
// timeout starts with its turn.
func (g *Group) Hold(ctx context.Context, limit time.Duration, slots *fsm.SlotSet) (open func(), err error) {
	return g.HoldFor(ctx, limit, slots, 0)
}

// HoldFor is like Hold, but lets batches pass whose fsm.Unit.Held equals held.
func (g *Group) HoldFor(ctx context.Context, limit time.Duration, slots *fsm.SlotSet, held uint64) (open func(), err error) {
	return g.closeGate(ctx, limit, &closedGate{slots: *slots, held: held})
}

// HoldWrites is like Hold for all slots, but lets reads pass.
func (g *Group) HoldWrites(ctx context.Context, limit time.Duration) (open func(), err error) {
	c := &closedGate{reads: true}
	c.slots.Add(0, hashslot.Count-1)
	return g.closeGate(ctx, limit, c)
}

// closeGate implements Hold and its variants, and closes the gate as c describes.
func (g *Group) closeGate(ctx context.Context, limit time.Duration, c *closedGate) (open func(), err error) {
	select {
	case g.gate.turn <- struct{}{}:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	g.gate.awaitGap(ctx)
	extra, done := g.throttle.hurry()
	defer done()
	ctx, cancel := context.WithTimeout(ctx, limit+extra)
	defer cancel()
	c.opened, c.since = make(chan struct{}), time.Now()
	term := g.Serving()
	g.gate.clock.stop()
	g.gate.closed.Store(c)
	open = func() { g.gate.release(c, 0) }
	out := func(phase uint32) error {
		for g.gate.inside[phase].Load() > 0 {
			if !retry.Sleep(ctx, gatePoll) {
				return ctx.Err()
			}
		}
		return nil
	}
	now := g.gate.phase.Load() & 1
	if err = out(1 - now); err == nil { // commands left from before the previous closing
		g.gate.phase.Add(1)
		err = out(now)
	}
	for err == nil && g.hasKeyLocks(&c.slots) { // The closed gate prevents new key locks.
		if !retry.Sleep(ctx, 10*gatePoll) {
			err = ctx.Err()
		}
	}
	if g.gate.drained.Store(int64(time.Since(c.since))); err != nil {
		open()
		return nil, err
	}
	// The shard has drained. Update its time once more. Under an exclusive lock on all keys, it
	// stays at this value from here on (shardState.now), so that no key expires between the
	// holder's batches. begin records the term and the version of the shard's slots, which must
	// stay the same for those batches to run.
	g.now()
	c.frozen.Store(true)
	c.begin(term, g.slotEpoch(), open)
	return open, nil
}

func (g *Group) hasKeyLocks(slots *fsm.SlotSet) (lent bool) {
	g.View(func(m *fsm.Machine) { lent = m.KeyLoans.LentIn(slots) > 0 })
	return lent
}

// BeginOutgoing starts copying slots to another shard. The caller must call EndOutgoing.
func (g *Group) BeginOutgoing(slots *fsm.SlotSet) *fsm.Outgoing {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.machine.Transfer.BeginOutgoing(slots)
}

// EndOutgoing ends a copy that BeginOutgoing has started.
func (g *Group) EndOutgoing(o *fsm.Outgoing) {
	g.mu.Lock()
	defer g.mu.Unlock()
	o.End()
}

// SeenUntil advances the shard's time to at least ms, the time of another shard, so that keys that
// have expired there do not reappear here.
func (g *Group) SeenUntil(ms int64) {
	for {
		seen := g.readTime.Load()
		if seen >= ms || g.readTime.CompareAndSwap(seen, ms) {
			return
		}
	}
}
