package store

import (
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	"golang.org/x/sys/unix"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/ticks"
)

// Snapshots writes the group's state to disk when its log has grown, and says what the disk has room for.
type Snapshots struct {
	g         *Group
	logCount  atomic.Int64
	snapshots snapshots
}

// Persistence is what INFO says about a group's snapshots.
type Persistence struct {
	Saving    bool
	LastSave  time.Time     // of the last success; zero: none since the start
	LastTook  time.Duration // of the last attempt
	LastErr   error         // of the last attempt
	LastBytes int64
	LogBytes  int64 // applied since the last snapshot
	Changes   int64 // made since the last snapshot
}

// snapshots is the state of a group's snapshot taking.
type snapshots struct {
	mu      sync.Mutex
	p       Persistence
	want    chan struct{} // one was asked for
	look    chan struct{} // one may be due
	changes int64         // Stats.Changes at the last snapshot
	again   time.Time     // before that the next isn't due, but see snapshotDue
}

func (s *snapshots) init() { s.want, s.look = make(chan struct{}, 1), make(chan struct{}, 1) }

// Persistence returns the state of the group's snapshots.
func (sn *Snapshots) Persistence() Persistence {
	sn.snapshots.mu.Lock()
	defer sn.snapshots.mu.Unlock()
	p := sn.snapshots.p
	p.LogBytes = sn.g.logBytes.Load()
	sn.g.View(func(m *fsm.Machine) { p.Changes = m.Stats.Changes.Load() - sn.snapshots.changes })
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
	case sn.snapshots.want <- struct{}{}:
	default:
	}
	return nil
}

// snapshotLoop takes snapshots when the log has grown enough or one was asked for.
func (sn *Snapshots) snapshotLoop() {
	defer sn.g.wg.Done()
	for {
		select {
		case <-sn.g.stopped:
			return
		case <-sn.snapshots.want:
		case <-sn.snapshots.look:
			if !sn.snapshotDue() {
				continue
			}
		case <-ticks.After(time.Second):
			sn.trimSpares()
			if !sn.snapshotDue() {
				continue
			}
		}
		end := sn.takeTurn()
		err := sn.Save()
		end()
		select {
		case <-sn.g.stopped:
			return // and it was given up
		default:
		}
		if err != nil && !errors.Is(err, ErrSaving) {
			sn.g.log.Error("snapshot failed", "error", err)
		}
	}
}

// snapshotDue reports whether the log has grown by so much since the last snapshot, and by as much
// as that is large: what is written again and again is never more than what clients write, and a restart reads
// no more log than snapshot where there is much data. With a higher constant instead, small data would have a
// long log. And none is taken most of the time: with little data and many writes one would follow the other, so
// the log may grow longer then.
// Where the disk is short of room it is due early (see crammed), and soon after one that failed
// only if the next would fit: an attempt takes the room that others have meanwhile.
func (sn *Snapshots) snapshotDue() bool {
	log, last, limit := sn.g.logBytes.Load(), sn.g.sizeEstimate.size.Load(), sn.g.opt.SnapshotBytes
	short, fits, hopeless := false, false, false
	if d := sn.g.opt.Replica.Disk; d != nil {
		d.lookAfter(idleAge)
		short, fits = d.LogRoom() < busyLogs*limit, d.Free() > sn.g.sizeEstimate.next()+lastRoom
		hopeless = short && !sn.mayFit()
	}
	if short {
		limit, last = sn.worthSaving(), 0
	}
	sn.snapshots.mu.Lock()
	defer sn.snapshots.mu.Unlock()
	if hopeless && sn.snapshots.p.LastErr != nil && time.Since(sn.snapshots.again) < tryHopeless {
		return false
	}
	if log < limit || log < last {
		// Even a little may keep all that other groups have written since.
		return log > 0 && short && sn.g.opt.Replica.Disk.LogRoom() < 0 && time.Now().After(sn.snapshots.again)
	}
	return time.Now().After(sn.snapshots.again) || (sn.snapshots.p.LastErr == nil || fits) && (short || log >= busyLogs*limit)
}

const (
	// busyLogs is how many times as long the log may become before a snapshot is due at once.
	busyLogs = 4
	// shortLogs is which part of it is enough where there is little room.
	shortLogs = 4
	// tryHopeless is how long after a snapshot that failed one is tried again for which there seems to be no room.
	tryHopeless = time.Minute
	// betweenSnapshots is how many times as long as the last one took there is none.
	betweenSnapshots = 9
)

// Save takes a snapshot and compacts the log; it returns when the snapshot is on
// stable storage.
func (sn *Snapshots) Save() error {
	sn.snapshots.mu.Lock()
	if sn.snapshots.p.Saving {
		sn.snapshots.mu.Unlock()
		return ErrSaving
	}
	sn.snapshots.p.Saving = true
	sn.snapshots.mu.Unlock()
	if sn.crammed() && sn.g.Serving() != 0 {
		sn.g.log.Info("the disk has no space for both more log and the next snapshot: writes " +
			"that may need memory are refused until the snapshot is complete")
	}

	start, bytes, count := time.Now(), sn.g.logBytes.Load(), sn.logCount.Load()
	var changes int64
	sn.g.View(func(m *fsm.Machine) { changes = m.Stats.Changes.Load() })
	sn.keepTrailing(bytes, count)
	sn.trimSpares()
	sn.giveSpares()
	err := sn.g.raft.Snapshot().Error()
	sn.trimSpares() // it has made the log shorter, which leaves some
	if errors.Is(err, raft.ErrNothingNewToSnapshot) {
		err = nil
	}
	sn.snapshots.mu.Lock()
	p := &sn.snapshots.p
	p.Saving, p.LastErr, p.LastTook = false, err, time.Since(start)
	if err == nil {
		p.LastSave = time.Now()
		sn.snapshots.changes = changes
		sn.g.logBytes.Add(-bytes)
		sn.logCount.Add(-count)
	}
	// One for which there is no room fills the disk each time: most of the time others have it.
	sn.snapshots.again = time.Now().Add(betweenSnapshots * p.LastTook)
	size := p.LastBytes
	sn.snapshots.mu.Unlock()
	if sn.g.opt.Observer != nil {
		sn.g.opt.Observer.Snapshot(time.Since(start), size, err)
	}
	return err
}

// trailingBytes is about how much of the log stays behind a snapshot, so that
// a replica that was away for a moment catches up without one. Where there is no room it is
// shortTrailing: also a group that hardly writes keeps all that others have written since.
const (
	trailingBytes = 16 << 20
	shortTrailing = 1 << 20
)

// keepTrailing sets that in the library, which counts entries.
func (sn *Snapshots) keepTrailing(bytes, count int64) {
	entries, fewest, keep := int64(1024), int64(16), int64(trailingBytes)
	if d := sn.g.opt.Replica.Disk; d != nil && d.LogRoom() < 0 {
		fewest, keep = 1, shortTrailing
	}
	if count > 0 {
		entries = min(max(keep/max(bytes/count, 1), fewest), 10240)
	}
	// Those before the last snapshot may have been far larger.
	if log, ok := sn.g.opt.Replica.Files.Log.(sizedLog); ok {
		last := int64(sn.g.raft.LastIndex())
		for entries > fewest && log.Bytes(uint64(max(last-entries, 0)+1), uint64(last)) > 2*keep {
			entries /= 2
		}
	}
	sn.g.timers.change(func(c *raft.Config) { c.TrailingLogs = uint64(entries) })
}

// groupSnapshot adapts a machine's snapshot to hashicorp/raft. Whatever rdbcompression says it isn't compressed, which
// would be two fifths of its cost: only this program reads it, mostly from memory.
type groupSnapshot struct {
	g    *Group
	s    *fsm.Snapshot
	held int64 // bytes of memory that the state took
}

// Persist implements raft.FSMSnapshot; it runs while entries are applied.
func (s *groupSnapshot) Persist(sink raft.SnapshotSink) error {
	o := &s.g.sizeEstimate
	o.left.Store(max(o.next(), 1))
	defer o.left.Store(0)
	size, err := s.s.WriteTo(Pace(snapshotWriter{sink, s.g}, s.g), s.g.mu.RLocker())
	if err == nil {
		err = sink.Close()
	} else {
		err = errors.Join(err, sink.Cancel())
	}
	if err == nil {
		o.noteSnapshot(size, s.held)
	} else {
		o.size.Store(max(o.size.Load(), size)) // it is larger than that
	}
	s.g.Snapshots.snapshots.mu.Lock()
	s.g.Snapshots.snapshots.p.LastBytes = size
	s.g.Snapshots.snapshots.mu.Unlock()
	return err
}

// snapshotWriter writes a group's snapshot. It fails when the group is closed, as the library, asked
// to shut down, waits for a snapshot; and when there is no room for the rest, before the log, whose
// failure ends the process, has none either.
type snapshotWriter struct {
	io.Writer
	g *Group
}

// Write implements io.Writer.
func (s snapshotWriter) Write(b []byte) (int, error) {
	select {
	case <-s.g.stopped:
		return 0, errStopped
	default:
	}
	if d := s.g.opt.Replica.Disk; d != nil && d.lacks(s.g.sizeEstimate.left.Load()) {
		return 0, unix.ENOSPC
	}
	n, err := s.Writer.Write(b)
	s.g.sizeEstimate.writing(n)
	return n, err
}

// Release implements raft.FSMSnapshot.
func (s *groupSnapshot) Release() {
	s.g.mu.Lock()
	defer s.g.mu.Unlock()
	s.s.Release()
}

// Reload writes the state as RDB and reads it back in its place: DEBUG RELOAD.
// Nothing is applied meanwhile. The state is dropped before it is read back; if that
// fails, the process ends.
func (sn *Snapshots) Reload() (err error) {
	if sn.g.opt.Replica.Files.Temp == nil {
		return errors.New("no directory is available for temporary files")
	}
	f, err := sn.g.opt.Replica.Files.Temp()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	sn.g.mu.Lock()
	defer sn.g.mu.Unlock()
	if sn.g.unusable != nil {
		return sn.g.unusable
	}
	s := sn.g.machine.BeginSnapshot().Plain()
	_, err = s.WriteTo(f, nobody{})
	s.Release()
	if err == nil {
		_, err = f.Seek(0, io.SeekStart)
	}
	if err != nil {
		return err
	}
	sn.g.Startup.emptyLocked()
	m, err := fsm.Restore(f, sn.g.opt.Machine)
	if err != nil {
		sn.g.fatal(fmt.Errorf("reload group %d: %w", sn.g.opt.Replica.Group, err))
		return err
	}
	sn.g.Startup.fill(m)
	return nil
}

// ResetStats sets the counters of this process to zero.
func (sn *Snapshots) ResetStats() {
	sn.g.Eviction.evict.reset()
	sn.g.View(func(m *fsm.Machine) {
		m.Stats.Hits.Store(0)
		m.Stats.Misses.Store(0)
		m.Stats.LoggedHits.Store(0)
		m.Stats.LoggedMisses.Store(0)
		m.Stats.Expired.Store(0)
		m.Stats.ExpiredFields.Store(0)
		m.Stats.Evicted.Store(0)
		m.Stats.LazyFreed.Store(0)
	})
}
