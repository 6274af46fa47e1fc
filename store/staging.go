package store

import (
	"context"
	"os"
	"runtime"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/internal/staging"
)

// An atomic restore replaces all data with a backup. Each shard's new data is first staged: it
// passes through the Raft log into a spool, a temporary file on every replica. Committing the
// restore deletes the old data, and further entries load the spool. This file proposes those
// entries, and keeps the spool from taking the disk space that the log needs.

// restorer completes a shard's atomic restores without their client (fsm/staging.go). At the primary, it
// loads a committed one, and discards an abandoned one.
type restorer struct {
	state     *shardState
	primary   proposer
	always    func(fsm.Op) ([]byte, error) // See Participant.always.
	snapshots *Snapshots
	log       hclog.Logger
	wake      chan struct{}

	current atomic.Uint64 // See fsm.Staging.Current.
	wanted  atomic.Bool   // Its client has asked about it since the last check.
}

// abandonedAfter is how long staged data is kept without a request from its client.
const abandonedAfter = time.Minute

// minStagingMargin is the disk space that a restore leaves free for the log entries of clients. A
// large restore leaves up to maxStagingMargin, because the log grows by whole files.
const minStagingMargin, maxStagingMargin = 8 << 20, 48 << 20

// StagingRoom returns how many more bytes a restore may write, given the bytes already staged.
func (d *Disk) StagingRoom(staged int64) int64 {
	d.measure()
	return d.LogRoom() - min(minStagingMargin+4*staged, maxStagingMargin)
}

// Staged returns the bytes that the replica has of the restore in progress.
func (g *Group) Staged() int64 { return g.Snapshots.staged.Load() }

// coveredBytes returns the memory and the staged bytes that a snapshot of m covers. It is recorded
// with each snapshot's size, to estimate the size of the next one.
func coveredBytes(m *fsm.Machine) int64 {
	_, pending := m.Staging().Size()
	return m.Used() + pending
}

// RestoreStatus describes a restore as of now, and keeps it from being discarded.
func (g *Group) RestoreStatus(id uint64) (st staging.Status, err error) {
	if id == g.restorer.current.Load() {
		g.restorer.wanted.Store(true)
	}
	read := func(m *fsm.Machine) bool {
		st = m.Staging().Status(id)
		st.Largest, st.Evictable = m.Staging().Largest(g.Eviction.limits.Load().Policy)
		return true
	}
	if err = g.Confirm(); err == nil && !g.usable(read) {
		err = ErrNotLeader
	}
	st.Shard, st.MaxMemory = g.ID(), g.Eviction.MaxMemory()
	return st, err
}

// Restoring reports whether an atomic restore is in progress, and whether it is being loaded.
func (g *Group) Restoring() (active, loading bool) {
	return g.restorer.current.Load() != 0, g.restoring.Load()
}

// note copies the state of the restore from m after an entry or a snapshot. The caller holds the
// shard's lock.
func (r *restorer) note(m *fsm.Machine) {
	s := m.Staging()
	if s.Current() == 0 && r.current.Load() == 0 {
		return
	}
	size, pending := s.Size()
	r.snapshots.staged.Store(size)
	if r.state.restoring.Swap(s.Loading()) != s.Loading() {
		r.snapshots.generation.Add(1) // This aborts a snapshot in progress.
		if s.Loading() {
			r.log.Info("a restore has replaced the shard's data: loading it", "bytes", pending)
		} else {
			r.log.Info("the restored data is loaded", "keys", m.Keyspace().Len())
		}
	}
	if r.current.Store(s.Current()); s.Current() == 0 {
		wakeUp(r.snapshots.want) // The last snapshot may contain the spool, or the old data.
	}
	wakeUp(r.wake)
}

// run works until stopped is closed.
func (r *restorer) run(stopped <-chan struct{}) {
	var collected uint64
	for heard := time.Now(); ; {
		var timer <-chan time.Time
		id, loading := r.current.Load(), r.state.restoring.Load()
		if id != 0 {
			timer = time.After(tickEvery / 4)
		}
		if loading && collected != id {
			collected = id
			runtime.GC() // Otherwise, the new data would grow beside the old.
		}
		var err error
		switch {
		case id == 0 || r.primary.Serving() == 0:
			r.wanted.Store(true) // Restart the timeout for the next restore or primary.
		case loading:
			_, err = r.always(fsm.LoadStage(id).Op())
		case r.wanted.Swap(false):
			heard = time.Now()
		case time.Since(heard) > abandonedAfter:
			heard = time.Now()
			r.log.Warn("discarding the staged data of a restore whose client is gone")
			_, err = r.always(fsm.AbortStage(id).Op())
		}
		if err != nil && !retry.SleepOrStop(context.Background(), stopped, retryServe) {
			return
		}
		select {
		case <-stopped:
			return
		case <-r.wake:
		case <-timer:
		}
	}
}

// spoolsIn returns fsm.Options.Spools for a replica.
func spoolsIn(files *Files, disk *Disk) func() (staging.File, error) {
	if files == nil || files.Temp == nil {
		return nil
	}
	return func() (staging.File, error) {
		f, err := files.Temp()
		return spoolFile{f, disk}, err
	}
}

type spoolFile struct {
	*os.File
	disk *Disk // It may be nil.
}

// WriteAt leaves the disk's reserve to the log, which needs it for the entry that frees the spool.
func (f spoolFile) WriteAt(b []byte, at int64) (int, error) {
	if f.disk != nil {
		if f.disk.measure(); f.disk.full.Load() {
			return 0, ErrNoSpace
		}
	}
	return f.File.WriteAt(b, at)
}

// Close returns at once, because freeing a large file is slow, and the caller holds the shard's lock.
func (f spoolFile) Close() error {
	go f.File.Close() // Owned by nobody. It ends with the system call.
	return nil
}
