package store

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/headroom"
)

// This file connects a shard (Group) to Raft: it applies committed entries to the state machine,
// and takes and restores snapshots. The replica that proposed an entry still has the clients'
// batches of commands (fsm.Unit), and runs those to produce the replies. The others run the entry's
// text. Components that cache or wait for some of the state, such as expiry and search, are updated
// after each entry or restore, under the same lock.

// groupFSM adapts a group to hashicorp/raft. Its methods run on the library's
// one goroutine for the state machine.
type groupFSM struct{ g *Group }

// Apply implements raft.FSM.
func (f groupFSM) Apply(l *raft.Log) any {
	f.g.awaitEarlierShards()
	watch, replayTo := f.g.opt.Watch, f.g.Startup.replayTo
	watch.Begin(l.Index, l.Index <= replayTo)
	applied, err := f.g.applyEntry(l)
	watch.End(l.Index, applied, l.Index < replayTo)
	return err
}

// Snapshot implements raft.FSM.
func (f groupFSM) Snapshot() (raft.FSMSnapshot, error) { return f.g.beginSnapshot() }

// Restore implements raft.FSM.
func (f groupFSM) Restore(rc io.ReadCloser) error { return f.g.restore(rc) }

// applyEntry applies a committed entry and notifies the parts of the group.
func (g *Group) applyEntry(l *raft.Log) (applied bool, err error) {
	g.Snapshots.pause.enter()
	defer g.Snapshots.pause.leave()
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.unusable != nil || l.Index <= g.machine.Index() {
		return false, nil // unusable, or the snapshot already includes the entry
	}
	// If this replica proposed the entry, find the batches of its clients.
	var units []*fsm.Unit
	var b *proposal
	data := fsm.Effective(l.Data, l.Term)
	if i := slices.IndexFunc(g.pending, func(b *proposal) bool { return b.isEntry(data) }); i >= 0 {
		b = g.pending[i]
		if b.void = b.term != 0 && b.term != l.Term; !b.void {
			units = b.units
		}
	}
	g.Startup.beforeApply(l.Index)
	g.record() // Collect the entry's effects if Redis replicas or append-only files need them.
	// While memory is short, values that shrink stay in place, because moving them needs more.
	g.machine.Keyspace().SetTight(!headroom.Ample())
	start := time.Now()
	if err := g.machine.Apply(l.Index, data, units); err != nil {
		g.stopApplying(err)
		return false, err
	}
	g.applyTime.Store(int64(time.Since(start)))
	defer g.applyWaiters.notify()
	compactIfTight(g.machine)
	g.Search.applied(g.machine)
	g.Comparison.sumAfter(l.Index, l.Data)
	g.noteFollowing(g.machine)
	g.noteRegion(g.machine)
	g.restorer.note(g.machine)
	g.expiry.note(g.machine, units != nil)
	g.leaseClock.note(g.machine)
	if g.machine.Captures().TakeNews() {
		wakeUp(g.captureNews)
	}
	// The gate delays commands for sealed slots, which the shard is handing to another one.
	sealed, _ := g.machine.Transfer.Sealed()
	g.gate.seal(sealed)
	g.gate.note(g.machine)
	g.publish()
	g.Eviction.account(g.machine)
	g.order.noteApplied(g.machine.Now(), g.machine.Keyspace().Used(), g.opt.Wall)
	g.Participant.applied(g.machine)
	if b != nil {
		b.applied = true
		if g.Serving() == 0 {
			// The entry's commands may have blocked after onFollower released all blocked clients.
			g.Blocked.waiters.Drop(fsm.Deposed)
		}
	}
	if g.Blocked.waiters.Due() {
		g.queue.signal()
	}
	g.expiry.sweepWaited()
	g.Snapshots.noteEntry(len(l.Data))
	return true, nil
}

// stopApplying handles an entry that could not be applied. If OnPanic or OnDiverged can recover
// from the error, only this group stops, until it is reopened. Otherwise the process exits.
func (g *Group) stopApplying(err error) {
	var p *fsm.PanicError
	var d *fsm.DivergedError
	var then func()
	switch {
	case errors.As(err, &p) && g.opt.OnPanic != nil:
		then = func() { g.opt.OnPanic(g, p) }
	case errors.As(err, &d) && g.opt.OnDiverged != nil:
		then = func() { g.opt.OnDiverged(g, d) }
	default:
		g.fatal(fmt.Errorf("group %d: %w", g.opt.Replica.Group, err))
		return
	}
	g.unusable = ErrNotLeader
	g.lost()
	g.Blocked.waiters.Drop(fsm.Deposed)
	// Owned by the caller of OpenGroup. It ends when OnPanic or OnDiverged returns.
	go then()
}

// beginSnapshot captures the state, which is then written while further entries are applied.
func (g *Group) beginSnapshot() (raft.FSMSnapshot, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.unusable != nil {
		return nil, errRebuilt
	}
	defer g.latency.since(time.Now(), Fork)
	return g.Snapshots.begin(g.machine), nil
}

// restore replaces the state with a snapshot. A running replica frees its state first, so that two
// states are never in memory together. That is safe because the snapshot is complete on disk and
// its checksum has been verified (snapshotFiles). If restoring still fails, the process exits, and
// loads that file at its next start.
func (g *Group) restore(rc io.ReadCloser) error {
	if g.begun != nil {
		// The machine already includes the snapshot: either that was written from it (Files.Seed),
		// or a witness has loaded it in advance (witness_preload.go).
		g.begun = nil
		g.Startup.restoresFirst.Store(false)
		return rc.Close()
	}
	// first means that the replica is starting. It has no state to free, and a failure is reported
	// to the caller that opens the group (restoreErr).
	first := g.Startup.restoresFirst.Swap(false)
	if !first {
		g.opt.Loading.log.Store(0)
		g.mu.Lock()
		g.machine.Waiting.BreakWatches()
		g.emptyLocked()
		g.mu.Unlock()
	}
	m, err := fsm.Restore(g.opt.Loading.file(FromSnapshot, rc, g.newestSnapshotSize()), g.opt.Machine)
	if err = errors.Join(err, rc.Close()); err != nil {
		err = fmt.Errorf("restore snapshot of group %d: %w", g.opt.Replica.Group, err)
		if first {
			g.restoreErr = err
		} else if !errors.Is(err, errStopped) {
			g.fatal(err)
		}
		return err
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.install(m)
	g.sizeEstimate.noteSnapshot(g.newestSnapshotSize(), coveredBytes(m))
	g.lost() // Tell the command feed that the state has changed without effects.
	return nil
}

// Reload implements DEBUG RELOAD: it writes the state as RDB, frees it, and reads it back. No
// entries are applied meanwhile. If reading fails, the process exits.
func (g *Group) Reload() (err error) {
	if g.opt.Replica.Files.Temp == nil {
		return errors.New("no directory is available for temporary files")
	}
	f, err := g.opt.Replica.Files.Temp()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.unusable != nil {
		return g.unusable
	}
	s := g.machine.BeginSnapshot().Plain()
	_, err = s.WriteTo(f, nobody{})
	s.Release()
	if err == nil {
		_, err = f.Seek(0, io.SeekStart)
	}
	if err != nil {
		return err
	}
	g.emptyLocked()
	m, err := fsm.Restore(f, g.opt.Machine)
	if err != nil {
		g.fatal(fmt.Errorf("reload group %d: %w", g.opt.Replica.Group, err))
		return err
	}
	g.install(m)
	return nil
}

// install replaces the machine with one that was just restored. The caller holds g.mu.
func (g *Group) install(m *fsm.Machine) {
	m.TakeOver(g.machine)
	for _, b := range g.pending {
		b.skipped = true
	}
	sealed, _ := m.Transfer.Sealed()
	g.gate.seal(sealed)
	g.machine, g.unusable = m, nil
	g.Search.applied(m)
	g.gate.note(m)
	g.noteFollowing(m)
	g.noteRegion(m)
	g.restorer.note(m)
	g.expiry.note(m, false)
	g.leaseClock.note(m)
	g.Eviction.account(m)
	g.Participant.applied(m)
}

// newestSnapshotSize returns the size of the newest snapshot.
func (g *Group) newestSnapshotSize() int64 {
	snaps, err := g.opt.Replica.Files.Snapshots.List()
	if err != nil || len(snaps) == 0 {
		return 0
	}
	return snaps[0].Size
}

// fatal ends the process, because this replica cannot continue without diverging.
func (g *Group) fatal(err error) {
	if g.opt.Replica.Disk != nil {
		g.opt.Replica.Disk.fatal(err)
		return
	}
	panic(err)
}
