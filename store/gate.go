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

// gate holds back clients' commands for slots that are changing their group. They would be refused otherwise, in the middle
// of a pipeline, with nobody yet to send them to.
//
// Who closes it waits for those that came before, which must be in the log before the group gives the slots up. Commands
// count themselves in and out, in one of two counters: new ones use the other from then on, so that the wait ends however
// many come. A lock for reading and writing would hold back all slots for as long as the slowest command takes.
//
// Slots that the group has sealed without knowing who has them now are held back, too, but not for long: a new leader finds out.
type gate struct {
	needed atomic.Bool // false for the only shard of a server in plain mode, unless it has indexes
	phase  atomic.Uint32
	inside [2]atomic.Int64
	queued atomic.Int64               // commands that wait for closed; see awaitGap
	turn   chan struct{}              // whoever closes it has put something there
	closed atomic.Pointer[closedGate] // nil: it is open
	sealed atomic.Pointer[closedGate] // nil: no slots are

	clock     openClock
	drained   atomic.Int64 // how long it last waited for earlier commands
	notBefore time.Time    // the end of the gap, if there is one; guarded by turn
	rejected  atomic.Bool  // see TakeRejected
	gapWanted atomic.Bool  // see LeaveGap
}

type closedGate struct {
	slots  fsm.SlotSet
	held   uint64 // fsm.Unit.Held of those who pass; 0: nobody does
	reads  bool   // reads pass
	opened chan struct{}
	since  time.Time
	holding
}

// holds reports whether a unit has to wait. What may be about any slot does.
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

// has reports whether a step has keys in one of the slots.
func (c *closedGate) has(op *fsm.Op) bool {
	return c.slots.Has(uint16(op.Slot)) || slices.ContainsFunc(op.Across, c.slots.Has)
}

// names reports whether a unit has a command for one of the slots.
func (c *closedGate) names(u *fsm.Unit) bool {
	for i := range u.Ops {
		if op := &u.Ops[i]; (op.Slot > 0 || op.Across != nil) && !op.Internal() && c.has(op) {
			return true
		}
	}
	return false
}

// sealedFor is how long a command waits for a sealed slot: about the time of an election of the control group.
const sealedFor = 1500 * time.Millisecond

// enter lets a unit pass, and reports whether it had to wait for that. leave must follow with the phase.
func (g *gate) enter(u *fsm.Unit, stopped <-chan struct{}) (phase uint32, waited bool) {
	var late <-chan time.Time
	queued := false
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
		c := g.closed.Load() // behind the counting: who closes looks at the counter afterwards
		if setQueued(c != nil && c.holds(u)); !queued {
			if c = g.sealed.Load(); c == nil || !c.names(u) {
				return phase, waited
			}
			if late == nil {
				late = time.After(sealedFor)
			}
		}
		g.inside[phase].Add(-1)
		waited = true
		timeout := late
		if queued {
			timeout = nil // It must not pass another operation's lock.
		}
		select {
		case <-c.opened:
			continue
		case <-timeout: // it hears TRYAGAIN
		case <-stopped: // the group says so
		}
		g.inside[phase].Add(1)
		setQueued(false)
		return phase, true
	}
}

// pass lets a transaction over several groups pass, or reports false: it never waits for slots on the move. held names the hold that it belongs
// to, if it does. leave must follow if it passes.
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

// seal has commands for the slots that are sealed now wait, nil for none. The group's applier calls it.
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

// note starts to count commands once the state can require the gate to close.
func (g *gate) note(m *fsm.Machine) {
	if owned, _ := m.Owned(); (owned != nil || len(m.Search().All()) > 0) && !g.needed.Load() {
		g.needed.Store(true)
	}
}

func (g *gate) leave(phase uint32) { g.inside[phase].Add(-1) }

// gatePoll is how often who has closed the gate looks whether the others are out.
const gatePoll = 100 * time.Microsecond

// Hold keeps clients' commands for slots waiting until open is called, and returns when those that came before are done, and no key of the
// slots is lent, which may take limit at the most. After an error nothing waits. One caller after the other: the next one's limit begins with its turn.
func (g *Group) Hold(ctx context.Context, limit time.Duration, slots *fsm.SlotSet) (open func(), err error) {
	return g.HoldFor(ctx, limit, slots, 0)
}

// HoldFor is Hold for units that belong together, and pass (fsm.Unit.Held).
func (g *Group) HoldFor(ctx context.Context, limit time.Duration, slots *fsm.SlotSet, held uint64) (open func(), err error) {
	return g.closeGate(ctx, limit, &closedGate{slots: *slots, held: held})
}

// HoldWrites is like Hold for all slots, but lets reads pass.
func (g *Group) HoldWrites(ctx context.Context, limit time.Duration) (open func(), err error) {
	c := &closedGate{reads: true}
	c.slots.Add(0, hashslot.Count-1)
	return g.closeGate(ctx, limit, c)
}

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
	if err = out(1 - now); err == nil { // those from before it was closed the last time
		g.gate.phase.Add(1)
		err = out(now)
	}
	for err == nil && g.lentIn(&c.slots) { // and no new loans begin
		if !retry.Sleep(ctx, 10*gatePoll) {
			err = ctx.Err()
		}
	}
	if g.gate.drained.Store(int64(time.Since(c.since))); err != nil {
		open()
		return nil, err
	}
	g.now() // This is the time at which the clock stops.
	c.frozen.Store(true)
	c.begin(term, g.slotEpoch(), open)
	return open, nil
}

func (g *Group) lentIn(slots *fsm.SlotSet) (lent bool) {
	g.View(func(m *fsm.Machine) { lent = m.KeyLoans.LentIn(slots) > 0 })
	return lent
}

// BeginOutgoing begins to copy slots for another group. EndOutgoing must follow.
func (g *Group) BeginOutgoing(slots *fsm.SlotSet) *fsm.Outgoing {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.machine.Transfer.BeginOutgoing(slots)
}

// EndOutgoing ends the copying.
func (g *Group) EndOutgoing(o *fsm.Outgoing) {
	g.mu.Lock()
	defer g.mu.Unlock()
	o.End()
}

// SeenUntil has the group's time from now on not be before another group's: what has expired there doesn't come back here.
func (g *Group) SeenUntil(ms int64) {
	for {
		seen := g.readTime.Load()
		if seen >= ms || g.readTime.CompareAndSwap(seen, ms) {
			return
		}
	}
}
