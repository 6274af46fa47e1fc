package store

import (
	"errors"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	"golang.org/x/sys/unix"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/knob"
	"github.com/quorate/quorate/internal/ticks"
)

// Snapshots writes a shard's state to disk when its log has grown, and keeps enough disk space free
// for that. It is safe for concurrent use.
type Snapshots struct {
	state     *shardState
	replica   snapshotter
	disk      *Disk // nil if the disk is not monitored
	logStore  raft.LogStore
	estimate  *sizeEstimate
	threshold int64                     // see GroupOptions.SnapshotBytes
	pace      func(io.Writer) io.Writer // see Pace
	stopped   <-chan struct{}
	log       hclog.Logger
	observer  Observer                        // may be nil
	replaying func() (underWay, through bool) // See Startup.Replaying.

	turn     func(force bool) (end func(), ok bool) // See GroupOptions.SnapshotTurn; may be nil.
	dueSince time.Time                              // When the wait for a turn began.

	// These only keep the methods Reload and ResetStats available to importers.
	reload     func() error
	resetStats func()

	logBytes, logCount atomic.Int64  // bytes and entries applied since the last snapshot
	want               chan struct{} // a snapshot was requested
	look               chan struct{} // a snapshot may be due

	mu      sync.Mutex // guards the fields below
	p       Persistence
	changes int64     // Stats.Changes at the last snapshot
	again   time.Time // earliest time for the next snapshot; snapshotDue has exceptions

	// superseded carries errSnapshotSuperseded to Save, because the library keeps only its text.
	superseded atomic.Bool
	// outOfMemory does the same for fsm.ErrSnapshotMemory. The log must stay bounded, so Save then
	// tries again during a pause.
	outOfMemory atomic.Bool
	pause       applyPause
	// generation changes when a restore replaces the data. That ends the open snapshot, which would keep
	// the old data in memory.
	generation atomic.Uint64
	staged     atomic.Int64 // The bytes that a restore has added to the log.
}

// Persistence describes a shard's snapshots for INFO.
type Persistence struct {
	Saving    bool
	LastSave  time.Time     // of the last success; zero: none since the start
	LastTook  time.Duration // of the last attempt
	LastErr   error         // of the last attempt
	LastBytes int64
	LogBytes  int64 // applied since the last snapshot
	Changes   int64 // made since the last snapshot
}

// snapshotter is what Snapshots needs from a Replica.
type snapshotter interface {
	Serving() uint64
	lastIndex() uint64
	setTrailingLogs(entries uint64)
	takeSnapshot() error
}

func (r *Replica) lastIndex() uint64 { return r.raft.LastIndex() }

// setTrailingLogs sets how many entries remain in the log after a snapshot.
func (r *Replica) setTrailingLogs(entries uint64) {
	r.timers.change(func(c *raft.Config) { c.TrailingLogs = entries })
}

// takeSnapshot makes the library take a snapshot and compact the log, and waits for both.
func (r *Replica) takeSnapshot() error { return r.raft.Snapshot().Error() }

// noteEntry counts an applied entry of the given size toward the next snapshot.
func (sn *Snapshots) noteEntry(bytes int) {
	sn.logBytes.Add(int64(bytes) + 64)
	sn.logCount.Add(1)
}

// Persistence returns the state of the shard's snapshots.
func (sn *Snapshots) Persistence() Persistence {
	sn.mu.Lock()
	defer sn.mu.Unlock()
	p := sn.p
	p.LogBytes = sn.logBytes.Load()
	sn.state.View(func(m *fsm.Machine) { p.Changes = m.Stats.Changes.Load() - sn.changes })
	return p
}

// ErrSaving is returned when a snapshot is being taken already.
var ErrSaving = errors.New("a snapshot is in progress")

// SaveInBackground starts a snapshot, or returns ErrSaving.
func (sn *Snapshots) SaveInBackground() error {
	if sn.Persistence().Saving {
		return ErrSaving
	}
	select {
	case sn.want <- struct{}{}:
	default:
	}
	return nil
}

// snapshotLoop takes snapshots when the log has grown enough or one was asked for.
func (sn *Snapshots) snapshotLoop() {
	for {
		requested := false
		select {
		case <-sn.stopped:
			return
		case <-sn.want:
			requested = true
		case <-sn.look:
			if !sn.snapshotDue() {
				continue
			}
		case <-ticks.After(time.Second):
			sn.trimSpares()
			if !sn.snapshotDue() {
				continue
			}
		}
		endStagger, ok := sn.stagger(requested)
		if !ok {
			continue
		}
		end := sn.takeTurn()
		err := sn.Save()
		end()
		endStagger()
		select {
		case <-sn.stopped:
			return // the snapshot was aborted
		default:
		}
		if err != nil && !errors.Is(err, ErrSaving) {
			sn.log.Error("snapshot failed", "error", err)
		}
	}
}

// snapshotDue reports whether the log has grown by both the threshold and the size of the last
// snapshot. Snapshots therefore never write more than clients do, and a large shard reads no more
// log than snapshot at a restart. A higher fixed threshold would give small shards long logs.
// Snapshots are also spaced out in time, because a small, busy shard would take them continuously;
// its log may grow longer instead.
//
// If disk space is low, a snapshot is due earlier (see crammed). Soon after a failure it is due
// only if it would fit, because each attempt takes space from the other shards.
func (sn *Snapshots) snapshotDue() bool {
	log, last, limit := sn.logBytes.Load(), sn.estimate.size.Load(), sn.threshold
	if staged := sn.staged.Load(); staged > 0 && log < 2*staged+max(last, limit) {
		return false // It would contain the staged data, and so free little.
	}
	short, fits, hopeless := false, false, false
	if d := sn.disk; d != nil {
		d.lookAfter(idleAge)
		short, fits = d.LogRoom() < busyLogs*limit, d.Free() > sn.estimate.next()+lastRoom
		hopeless = short && !sn.mayFit()
	}
	if short {
		limit, last = sn.worthSaving(), 0
	} else if underWay, _ := sn.replaying(); underWay {
		return false // It would delay the start, and keep all that the replay overwrites.
	}
	sn.mu.Lock()
	defer sn.mu.Unlock()
	if hopeless && sn.p.LastErr != nil && time.Since(sn.again) < tryHopeless {
		return false
	}
	if sn.state.sizes.excessive() && (sn.p.LastErr == nil || time.Now().After(sn.again)) {
		return true
	}
	if log < limit || log < last {
		// Even a few entries may pin everything that other shards have since written to the shared
		// log.
		return log > 0 && short && sn.disk.LogRoom() < 0 && time.Now().After(sn.again)
	}
	return time.Now().After(sn.again) || (sn.p.LastErr == nil || fits) && (short || log >= busyLogs*limit)
}

const (
	// busyLogs is the multiple of the threshold at which a snapshot is due without delay.
	busyLogs = 4
	// shortLogs divides the threshold when disk space is low.
	shortLogs = 4
	// tryHopeless is the delay before a failed snapshot is retried although it seems not to fit.
	tryHopeless = time.Minute
	// betweenSnapshots is the pause after a snapshot, as a multiple of its duration.
	betweenSnapshots = 9
)

// Save takes a snapshot and compacts the log; it returns when the snapshot is on
// stable storage.
func (sn *Snapshots) Save() error {
	sn.mu.Lock()
	if sn.p.Saving {
		sn.mu.Unlock()
		return ErrSaving
	}
	sn.p.Saving = true
	sn.mu.Unlock()
	if sn.crammed() && sn.replica.Serving() != 0 {
		sn.log.Info("the disk has no space for both more log and the next snapshot: writes " +
			"that may need memory are refused until the snapshot is complete")
	}

	start, bytes, count := time.Now(), sn.logBytes.Load(), sn.logCount.Load()
	var changes int64
	sn.state.View(func(m *fsm.Machine) { changes = m.Stats.Changes.Load() })
	sn.keepTrailing(bytes, count)
	sn.trimSpares()
	sn.giveSpares()
	saved := sn.state.sizes.attempt()
	err := sn.replica.takeSnapshot()
	if sn.outOfMemory.Load() {
		sn.log.Warn("there is not enough memory to take a snapshot during writes, so writes wait " +
			"until it is complete: raise the memory limit or lower maxmemory")
		err = sn.replica.takeSnapshot()
		sn.outOfMemory.Store(false)
	}
	sn.trimSpares() // compacting the log leaves spare files
	if sn.superseded.Swap(false) || errors.Is(err, raft.ErrNothingNewToSnapshot) {
		err = nil
	}
	sn.mu.Lock()
	p := &sn.p
	p.Saving, p.LastErr, p.LastTook = false, err, time.Since(start)
	if err == nil {
		saved()
		p.LastSave = time.Now()
		sn.changes = changes
		sn.logBytes.Add(-bytes)
		sn.logCount.Add(-count)
	}
	// Pause after a failure too. A snapshot that does not fit fills the disk with each attempt.
	sn.again = time.Now().Add(betweenSnapshots * p.LastTook)
	size := p.LastBytes
	sn.mu.Unlock()
	if sn.observer != nil {
		sn.observer.Snapshot(time.Since(start), size, err)
	}
	return err
}

// trailingBytes is roughly how much log is kept after a snapshot, so that a replica can catch up
// from the log after a short absence. shortTrailing applies when disk space is low, because even a
// nearly idle shard pins everything that the others have written since its oldest entry.
const (
	trailingBytes = 16 << 20
	trailingShare = 32 // Divides the size of a large shard, which takes longer to restart.
	shortTrailing = 1 << 20
)

// keepTrailing converts that size to a number of entries, and sets it in the library.
func (sn *Snapshots) keepTrailing(bytes, count int64) {
	entries, fewest, keep := int64(1024), int64(16), max(trailingBytes, sn.estimate.size.Load()/trailingShare)
	if d := sn.disk; d != nil && d.LogRoom() < 0 {
		fewest, keep = 1, shortTrailing
	}
	if count > 0 {
		entries = min(max(keep/max(bytes/count, 1), fewest), 10240*max(keep/trailingBytes, 1))
	}
	// Entries from before the last snapshot may be much larger than the recent average.
	if log, ok := sn.logStore.(sizedLog); ok {
		last := int64(sn.replica.lastIndex())
		for entries > fewest && log.Bytes(uint64(max(last-entries, 0)+1), uint64(last)) > 2*keep {
			entries /= 2
		}
	}
	sn.replica.setTrailingLogs(uint64(knob.TrailingEntries.Of64(entries)))
}

// groupSnapshot adapts a machine's snapshot to hashicorp/raft. It is never compressed, regardless
// of rdbcompression. Compression would be two fifths of its cost, and only Quorate reads it.
type groupSnapshot struct {
	owner *Snapshots
	s     *fsm.Snapshot
	held  int64 // bytes of memory that the state took

	generation uint64
	pause      chan<- struct{} // See applyPause; nil if entries are applied meanwhile.
}

// begin captures the state of m for a snapshot. The caller holds the shard's lock for writing.
func (sn *Snapshots) begin(m *fsm.Machine) *groupSnapshot {
	s := &groupSnapshot{owner: sn, s: m.BeginSnapshot().Plain(), held: coveredBytes(m), generation: sn.generation.Load()}
	if sn.outOfMemory.Load() {
		s.pause = sn.pause.begin()
	}
	return s
}

// Persist implements raft.FSMSnapshot; it runs while entries are applied.
func (s *groupSnapshot) Persist(sink raft.SnapshotSink) error { return s.owner.persist(s, sink) }

func (sn *Snapshots) persist(s *groupSnapshot, sink raft.SnapshotSink) error {
	o := sn.estimate
	expected := o.next()
	o.left.Store(max(expected, 1))
	defer o.left.Store(0)
	size, err := sn.write(s, snapshotWriter{sink, sn, s.generation})
	if err == nil {
		err = sink.Close()
	} else {
		err = errors.Join(err, sink.Cancel())
	}
	sn.superseded.Store(errors.Is(err, errSnapshotSuperseded))
	if err == nil || size > expected { // After an error, the size is only a lower bound.
		o.noteSnapshot(size, s.held)
	}
	sn.mu.Lock()
	sn.p.LastBytes = size
	sn.mu.Unlock()
	return err
}

// write writes s at a pace that suits clients, or at full speed if they must wait for it.
func (sn *Snapshots) write(s *groupSnapshot, w io.Writer) (size int64, err error) {
	if lock := sn.state.mu.RLocker(); s.pause != nil {
		sn.pause.during(s.pause, func() { size, err = s.s.WriteTo(w, lock) })
	} else {
		size, err = s.s.WriteTo(sn.pace(w), lock)
	}
	sn.outOfMemory.Store(errors.Is(err, fsm.ErrSnapshotMemory))
	return size, err
}

// snapshotWriter writes a shard's snapshot. It fails once the group is closed, because the
// library's shutdown waits for the snapshot. It also fails if the rest would not fit on the disk,
// which protects the log: a failed write to the log ends the process.
type snapshotWriter struct {
	io.Writer
	owner      *Snapshots
	generation uint64
}

// Write implements io.Writer.
func (s snapshotWriter) Write(b []byte) (int, error) {
	select {
	case <-s.owner.stopped:
		return 0, errStopped
	default:
	}
	if s.generation != s.owner.generation.Load() {
		return 0, errSnapshotSuperseded
	}
	if d := s.owner.disk; d != nil && d.lacks(s.owner.estimate.left.Load()) {
		return 0, unix.ENOSPC
	}
	n, err := s.Writer.Write(b)
	s.owner.estimate.writing(n)
	return n, err
}

// Release implements raft.FSMSnapshot.
func (s *groupSnapshot) Release() {
	s.owner.state.update(func(*fsm.Machine) { s.s.Release() })
}

// Reload is Group.Reload.
func (sn *Snapshots) Reload() error { return sn.reload() }

// ResetStats is Group.ResetStats.
func (sn *Snapshots) ResetStats() { sn.resetStats() }
