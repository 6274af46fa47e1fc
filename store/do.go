package store

import (
	"cmp"
	"math/rand/v2"

	"github.com/quorate/quorate/fsm"
)

// This file runs a batch of one client's commands (fsm.Unit) on a shard. Writes go through the Raft
// log. Reads run on the local state, once a majority has confirmed that this replica leads, or
// under a read lease (lease.go).
//
// In Do, a batch first passes the gate, which holds back commands while their slots are handed to
// another shard, or while one operation has locked all keys (gate.go). That operation's own batches
// have Held set, and bypass the gate. A waiter is a client that is blocked in a command such as
// BLPOP.

// Do runs a batch: through the log if it writes, after a confirmation round if
// it only reads. It blocks until the batch is answered. After an error nothing
// was written to u.Reply.
func (g *Group) Do(u *fsm.Unit) error {
	// Commands such as SCRIPT KILL must not wait for the lock, which a script may hold.
	if g.doAside(u) {
		return nil
	}
	// If the node's shards share maxmemory, a batch that adds data may have to wait for eviction.
	if growth := g.Eviction.admit(u); growth > 0 {
		defer g.Eviction.shared.Release(growth)
	}
	if u.Held != 0 {
		end, err := g.beginHeld(u.Held)
		if err != nil {
			return err
		}
		defer end()
	}
	if u.Borrowed() != nil { // A cross-shard transaction that this shard coordinates.
		defer g.awaitDelivery()
		return g.Participant.run(u)
	}
	// Another region's request for this shard's recent changes (deltas) waits until there are some.
	g.awaitDeltas(u)
	// Vectors are indexed in the background. Slow down writes to an index that is falling behind.
	if g.Search.graphs.anyCongested() && u.Held == 0 {
		if g.Search.graphs.delay(u) && u.Abandoned != nil && u.Abandoned() {
			return ErrAbandoned
		}
	}
	if (u.Unsharded || g.gate.needed.Load()) && u.Held == 0 {
		phase, waited := g.gate.enter(u, g.stopped)
		defer g.gate.leave(phase)
		if waited && u.Abandoned != nil && u.Abandoned() {
			return ErrAbandoned
		}
		// Skip the rest of an ordered batch from the first slot that has left, so that its retry
		// keeps the order. An Unsharded batch was routed as if there were only one shard, and is
		// misrouted if this shard no longer has all slots.
		ordered := u.Order == fsm.StopOnRetry && len(u.Ops) > 1 && !g.opt.Machine.Cluster
		if g.gate.needed.Load() && (ordered || u.Unsharded) {
			return g.doServed(u)
		}
	}
	return g.doAll(u)
}

// doServed runs the operations of a batch up to the first whose slot has left the shard, and skips
// the rest. It skips all of a misrouted batch. The caller is inside the gate, so no further slot can
// leave meanwhile.
func (g *Group) doServed(u *fsm.Unit) error {
	served := 0
	g.View(func(m *fsm.Machine) { served = m.Transfer.ServedSteps(u) })
	if served == len(u.Ops) {
		return g.doAll(u)
	}
	if served > 0 {
		if err := u.RunFirst(served, g.doAll); err != nil || len(u.Attempted()) < served {
			return err
		}
	}
	fsm.Skip(u.Ops[served:], u.Reply)
	u.EndAt(len(u.Ops))
	return nil
}

// doAll runs all operations of a batch.
func (g *Group) doAll(u *fsm.Unit) (err error) {
	if u.Writes() {
		err = g.doWrite(u)
	} else {
		err = g.doRead(u)
	}
	g.awaitDelivery()
	return err
}

// awaitDelivery waits until the Pub/Sub messages, keyspace events and cache invalidations caused so
// far have reached the other nodes. It is called before the outcome of a command or an entry is
// passed on. The caller holds no lock.
func (g *Group) awaitDelivery() {
	if g.opt.AwaitDelivery != nil {
		g.opt.AwaitDelivery()
	}
}

// doWrite is Do for a batch that writes.
func (g *Group) doWrite(u *fsm.Unit) error {
	if err := g.mayWrite(u); err != nil {
		return err
	}
	// Most scripts that may write do not. They are first tried as a read, which needs no log entry.
	if u.Tries() {
		if answered, err := g.try(u); answered || err != nil {
			return err
		}
	}
	// A blocking command that finds no data changes nothing, so it starts to wait without a log
	// entry. That does not apply if the shard replicates another server or region, and so refuses
	// writes.
	if u.Waiter != nil && g.Startup.Following() == nil && !g.Region.Now().IsCopy() {
		if parked, err := g.Blocked.park(u); parked || err != nil {
			return err
		}
	}
	return g.propose(u)
}

// doRead is Do for a batch that only reads. If something must happen first, such as a log entry, it
// does that and tries again.
func (g *Group) doRead(u *fsm.Unit) error {
	// With Sweep, a read that finds an expired key fails, so that commitFirst deletes expired keys.
	u.Sweep = g.expiry.sweeps()
	if u.Waiter != nil && len(u.Ops) == 1 {
		if done, err := g.Blocked.lookAndWait(u); done || err != nil {
			return err
		}
	}
	mark := 0
	if u.Reply != nil {
		mark = len(u.Reply.Buf)
	}
	// A long read may leave work for Finish, so that it does not hold the lock throughout.
	u.InSteps = true
	defer func() { u.InSteps = false }()
	since := uint64(0) // see Participant.beforeLockedRead
	// alone means that the read relies on the lease instead of a confirmation.
	for alone := g.leased(); ; alone = false {
		if !alone {
			if err := g.Confirm(); err != nil {
				return err
			}
		}
		now := g.now()
		g.mu.RLock()
		first, err := g.beforeRead(u, &since)
		read := first == nil && err == nil && g.machine.Read(u, now, rand.Uint64())
		g.mu.RUnlock()
		switch {
		case err != nil:
			return err
		case read:
			u.Finish(g.mu.RLocker())
			if !alone || g.leased() {
				return g.load(u) // caches the scripts of a read-only client, for EVALSHA
			}
			u.Reply.Buf = u.Reply.Buf[:mark] // the lease may have ended before the read was executed
			continue
		case first == nil:
			first = g.commitFirst
		}
		if done, err := first(u); done || err != nil {
			return err
		}
	}
}

// beforeRead returns what must happen before a batch can read the state, or nil. The caller holds
// g.mu, and calls first after releasing it; done means that the batch was answered. For since, see
// Participant.beforeLockedRead.
func (g *Group) beforeRead(u *fsm.Unit, since *uint64) (first func(*fsm.Unit) (done bool, err error), err error) {
	if g.machine.Staging().Loading() && fsm.AsksMembership(u) {
		// Other regions may read this while a restore is loaded, to see that they lag.
		return nil, g.unusable
	}
	if err := cmp.Or(g.unusable, g.copying()); err != nil {
		return nil, err
	}
	if u.Waiter != nil && g.Serving() == 0 {
		return nil, ErrNotLeader // onFollower, which answers the waiters, may already have run
	}
	// A read must not see elements that are due to waiters. Another region's query is exempt,
	// because it could end up inside an entry, and its answer must describe whole entries.
	if g.Blocked.waiters.Due() && !fsm.AsksRegion(u) {
		return g.serveFirst, nil
	}
	if g.machine.Scripting.NeedsEngine(u, g.opt.Level()) {
		// The feature level selects a newer Lua engine, which the shard adopts with its next entry.
		return func(*fsm.Unit) (bool, error) { return false, g.propose(&fsm.Unit{}) }, nil
	}
	if g.machine.KeyLoans.Open() > 0 {
		first, *since = g.Participant.beforeLockedRead(u, *since)
	}
	return first, nil
}

// serveFirst commits an entry that serves the waiters, before any read can see their data.
func (g *Group) serveFirst(u *fsm.Unit) (done bool, err error) {
	if !u.ReadOnly {
		return true, g.propose(u)
	}
	return false, g.propose(&fsm.Unit{})
}

// commitFirst commits what a batch needs after it could not run as a read.
func (g *Group) commitFirst(u *fsm.Unit) (done bool, err error) {
	if u.Writes() {
		// The read has turned out to have something to store, so it runs as a write (fsm/unit.go).
		if g.Serving() == 0 {
			return true, ErrNotLeader
		}
		return true, g.propose(u)
	}
	// A key has expired by the clock, but not yet by the committed time. Commit the time first, or
	// a later primary could show the key again. That entry deletes expired keys, oldest first, but
	// the read does not depend on this key being among them.
	err = g.propose(&fsm.Unit{Reply: u.Reply})
	u.Sweep = false
	return false, err
}

// DoStale runs a batch that only reads on whatever state this replica has.
func (g *Group) DoStale(u *fsm.Unit) error { return g.readLocal(u, 0) }

// DoLinearizable runs a read-only batch on a replica that has applied all acknowledged writes (see
// Reach). now is the primary's time (Mark.Time). It returns ErrNotLeader if a key has expired by
// now but not by the committed time, because only the primary can answer then.
func (g *Group) DoLinearizable(u *fsm.Unit, now int64) error { return g.readLocal(u, now) }

// readLocal reads the local state at the time now, or at the shard's time if that is later.
func (g *Group) readLocal(u *fsm.Unit, now int64) error {
	if g.doAside(u) {
		return nil
	}
	if u.Writes() {
		return ErrNotLeader
	}
	u.Stale, u.InSteps = true, true
	defer func() { u.Stale, u.InSteps = false, false }()
	u.Waiter = nil // only the primary serves waiters
	g.mu.RLock()
	err := cmp.Or(g.unusable, g.copying())
	// Keys that a cross-shard transaction has locked may still have their old values here.
	if err == nil && now != 0 && g.hides(u) {
		err = ErrNotLeader // at the primary, it can wait for the new values
	}
	if err == nil && !g.machine.Read(u, now, rand.Uint64()) {
		err = ErrNotLeader
	}
	g.mu.RUnlock()
	u.Finish(g.mu.RLocker())
	g.awaitDelivery()
	return err
}
