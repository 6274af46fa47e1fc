// Package rdbfile manages a node's RDB file, dir/dbfilename. The file is an export for other
// programs; the node's authoritative data is in its data directory.
//
// A [Keeper] writes the file on SAVE and BGSAVE, at save points and at shutdown. In plain mode, a
// node that has never received a client's write loads it at startup. Writes do not wait for the
// file, with one exception: if save points are configured, FLUSHALL waits, because a server that
// started from the old file would bring the deleted keys back.
//
// The file contains what Redis would write, including the access statistics of keys, with
// compression and a checksum as configured. A Raft snapshot cannot serve this purpose, because it
// must depend only on the log so that replicas can be compared. A hard link to the snapshot would
// also be unsafe: copying a backup over the file would overwrite the snapshot.
package rdbfile

import (
	"bufio"
	"context"
	"errors"
	"io"
	"io/fs"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/fsutil"
	"github.com/quorate/quorate/internal/gradual"
	"github.com/quorate/quorate/internal/simulated"
	"github.com/quorate/quorate/node"
	"github.com/quorate/quorate/store"
)

// Keeper keeps the RDB file of a node, as aof.Keeper does the append-only files: it writes the file, loads it, and looks after
// files that somebody else has put in its place. All methods are safe for concurrent use.
type Keeper struct {
	Node    *node.Node // nil until it is open; before, only NotSaved may be called
	Config  *config.Config
	Started time.Time                       // of the server
	Warn    func(text string, pairs ...any) // writes to the log, with pairs of names and values behind the text
	Notice  *Notice                         // of all RDB files that the process writes

	writing    simulated.Mutex // held while a save runs
	failing    atomic.Bool     // the last save in the background has failed
	absent     atomic.Bool     // because a replica or memory was missing
	stop       atomic.Bool     // the one that runs is in vain: the process ends
	urgent     atomic.Bool     // a shutdown waits for it
	flushes    atomic.Int32    // The number of FLUSHALL commands that wait for a save.
	superseded atomic.Bool     // the one in the background that runs is in vain: what it saves has been flushed

	// The rest is guarded by mu.
	mu       sync.Mutex
	began    time.Time     // of the save in the background that runs; zero: none does
	tried    time.Time     // when the last save in the background began
	took     time.Duration // of the last save in the background
	saved    time.Time     // end of the last success
	changes  counts        // when the last success began; nil: there was none
	saves    int64         // that have begun
	copied   int64         // bytes that the last save in the background had copied at once
	progress fsm.Progress  // of the file that is being written
	reloaded *fsm.Loaded   // what the file had that was loaded while the node served; nil: none was
	skip     bool          // SHUTDOWN NOSAVE: none at the end
	serves   bool          // the node serves: before, a file would be of a part of the log
	known    knownFile     // distinguishes the file that lies there from one that was put there since
}

// dumpPath returns where the file lies.
func (k *Keeper) dumpPath() string {
	s := k.Config.Current()
	return s.Path(s.DBFilename)
}

// beginSave begins a save if none runs; endSave must follow.
func (k *Keeper) beginSave(background bool) bool {
	if !k.writing.TryLock() {
		return false
	}
	k.countSave(background)
	return true
}

func (k *Keeper) countSave(background bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.saves++
	if background {
		k.tried = time.Now()
		k.began = k.tried
	}
}

// endSave notes how a save went. Only one in the background counts as failed, as in
// Redis: who said SAVE has heard it.
func (k *Keeper) endSave(background bool, changes counts, err error) {
	k.mu.Lock()
	if background {
		k.took, k.copied, k.began = time.Since(k.began), k.progress.Peak.Load(), time.Time{}
	}
	if err == nil {
		k.saved, k.changes = time.Now(), changes
	}
	if err == nil || background && !errors.Is(err, errSuperseded) {
		k.failing.Store(err != nil)
		k.absent.Store(errors.Is(err, node.ErrIncomplete) || errors.Is(err, fsm.ErrSnapshotMemory))
	}
	if errors.Is(err, fsm.ErrSnapshotMemory) {
		k.tried = time.Now().Add(time.Minute) // Each attempt takes the memory that writes need.
	}
	k.superseded.Store(false)
	k.progress.Reset()
	k.mu.Unlock()
	k.writing.Unlock()
}

// dumpPatience is how long SAVE and BGSAVE wait for a replica that is missing: it is
// being opened or given up, which takes a moment.
const dumpPatience = 5 * time.Second

// writeDump writes the file, so that a crash leaves the old or the new one. A save
// has begun. For a replica that is missing it waits as long as it may. It returns
// the changes that had been counted when the file's state was.
func (k *Keeper) writeDump(patience time.Duration) (counts, error) {
	for deadline := time.Now().Add(patience); ; time.Sleep(50 * time.Millisecond) {
		changes, err := k.tryDump()
		if !errors.Is(err, node.ErrIncomplete) || k.stop.Load() || k.superseded.Load() || time.Now().After(deadline) {
			return changes, err
		}
	}
}

func (k *Keeper) tryDump() (_ counts, err error) {
	path, began := k.dumpPath(), time.Now()
	// Not by the process as in Redis, whose server cleans up when a child is killed: the next save
	// writes over what this one leaves if the server is.
	aside := filepath.Join(filepath.Dir(path), "temp-"+k.Node.ID()+".rdb")
	var head []byte
	f, err := fsutil.Create(path, fsutil.Options{
		Temp: aside, Mode: 0o644, Durability: fsutil.SyncContent,
		BeforeRename: func() (err error) {
			if head, err = node.ReadHead(aside); err != nil {
				return err
			}
			return k.keepFound(path)
		},
	})
	if err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, f.Abort())
		}
	}()
	w := bufio.NewWriterSize(stoppable{gradual.NewWriter(f.File), k}, 1<<20)
	s := k.Config.Current()
	k.progress.Reset()
	changes := counts{}
	file := Kind(s, k.Notice)
	file.Progress, file.Urgent = &k.progress, func() bool { return k.urgent.Load() || k.flushes.Load() > 0 }
	if err := k.Node.Files.Dump(w, file, func(m node.LogPosition) { changes[m.Of] = m.Changes }, nil); err != nil {
		return nil, err
	}
	if err := w.Flush(); err != nil {
		return nil, err
	}
	committed := false
	err = gradual.Discard(path, func() error {
		if err := f.Commit(); err != nil {
			return err
		}
		committed = true
		k.knows(path, head)
		k.Node.Log().Info("DB saved on disk", "file", path, "took", time.Since(began).Round(time.Millisecond))
		return fsutil.SyncDirNoWait(filepath.Dir(path))
	})
	if !committed {
		return nil, err
	}
	if failed, ok := errors.AsType[*fs.PathError](err); ok && failed.Op == "open" {
		return changes, nil // The file is in place, even if its directory cannot be opened.
	}
	return changes, err
}

// SaveFile is SAVE without Raft snapshots, once no other save runs.
func (k *Keeper) SaveFile() error {
	k.writing.Lock()
	return k.saveFileLocked()
}

// saveFileLocked is SaveFile for who holds the lock, which it releases.
func (k *Keeper) saveFileLocked() error {
	k.countSave(false)
	changes, err := k.writeDump(0)
	k.endSave(false, changes, err)
	return err
}

// stoppable is a file whose writing can be given up.
type stoppable struct {
	io.Writer
	k *Keeper
}

func (s stoppable) Write(p []byte) (int, error) {
	switch {
	case s.k.superseded.Load():
		return 0, errSuperseded
	case s.k.stop.Load():
		return 0, errors.New("the server is shutting down")
	}
	return s.Writer.Write(p)
}

// errSuperseded is why a save in the background was given up that saved what FLUSHALL has
// deleted. As in Redis it doesn't count as failed.
var errSuperseded = errors.New("all keys were deleted during the save")

// save writes the RDB file and, if compact says so, takes a Raft snapshot of each
// replica. A save has begun, and ends.
func (k *Keeper) save(background, compact bool) (err error) {
	var changes counts
	defer func() { k.endSave(background, changes, err) }()
	if changes, err = k.writeDump(dumpPatience); err == nil && compact {
		err = k.compact(background)
	}
	return err
}

// compact takes a Raft snapshot of each replica, which shortens its log.
func (k *Keeper) compact(background bool) (err error) {
	var wg sync.WaitGroup
	groups := k.Node.Groups()
	errs := make(chan error, len(groups))
	for _, g := range groups {
		// Ends with the snapshot it takes; the caller waits for it.
		wg.Go(func() {
			err := g.Snapshots.Save()
			// One that is being taken anyway will do, but for who waits for one of now.
			for ; errors.Is(err, store.ErrSaving) && !background && !k.stop.Load(); err = g.Snapshots.Save() {
				time.Sleep(20 * time.Millisecond)
			}
			errs <- err
		})
	}
	wg.Wait()
	close(errs)
	for e := range errs {
		if !errors.Is(e, store.ErrSaving) {
			err = errors.Join(err, e)
		}
	}
	return err
}

// ErrSaving says that a save runs already.
var ErrSaving = errors.New("a save is already running")

// Save is SAVE: it writes the file and, if compact says so, takes a Raft snapshot of each replica.
func (k *Keeper) Save(compact bool) error {
	if !k.beginSave(false) {
		return ErrSaving
	}
	return k.save(false, compact)
}

// SaveInBackground begins BGSAVE and returns, or returns false if a save runs.
func (k *Keeper) SaveInBackground() bool {
	if !k.beginSave(true) {
		return false
	}
	// Ends with the save; the data is in the log, so that nobody need wait.
	go k.saveAside(k.Node.Router.Cluster())
	return true
}

// saveAside is a save in the background that has begun.
func (k *Keeper) saveAside(compact bool) {
	switch err := k.save(true, compact); {
	case errors.Is(err, errSuperseded):
		k.Warn("Background saving aborted", "reason", err)
	case err != nil:
		k.Warn("Background saving error", "error", err)
	}
}

// Flushed follows FLUSHALL and returns when the RDB file has nothing any more that was
// deleted by it, if there are save points: who starts a server beside the file
// must not get it back. A save in the background that would write it is given up. As
// in Redis the command has succeeded whatever becomes of the file.
func (k *Keeper) Flushed() {
	k.mu.Lock()
	if !k.began.IsZero() {
		k.superseded.Store(true)
	}
	k.mu.Unlock()
	if len(k.Config.Current().Save) == 0 {
		return
	}
	k.flushes.Add(1)
	defer k.flushes.Add(-1)
	k.writing.Lock()
	changes, err := k.writeDump(0)
	k.endSave(false, changes, err)
	if err != nil {
		k.Warn("cannot save the RDB file after FLUSHALL", "error", err)
	}
}

// NotSaved reports whether writes are refused because the last save in the background
// has failed, unless it was for want of a replica or of memory, which says nothing about the disk.
func (k *Keeper) NotSaved() bool {
	if !k.failing.Load() || k.absent.Load() {
		return false
	}
	s := k.Config.Current()
	return s.StopWritesOnBgsaveError && len(s.Save) > 0
}

// Served says that the node serves: from now on there may be files.
func (k *Keeper) Served() {
	k.mu.Lock()
	k.serves = true
	k.mu.Unlock()
}

func (k *Keeper) lastSaveLocked() time.Time {
	if k.saved.IsZero() {
		return k.Started
	}
	return k.saved
}

// Abandon has the RDB file that is being written given up, as the process ends:
// it lacks the last writes. SaveAtEnd must follow.
func (k *Keeper) Abandon() { k.stop.Store(true) }

// SaveAtEnd writes the RDB file when the process ends and no client writes any
// more, if there are save points and SHUTDOWN didn't say NOSAVE.
func (k *Keeper) SaveAtEnd() error {
	k.writing.Lock() // what was given up has cleaned up
	k.stop.Store(false)
	k.urgent.Store(true)
	k.mu.Lock()
	skip := k.skip || !k.serves
	k.mu.Unlock()
	if skip || len(k.Config.Current().Save) == 0 {
		k.writing.Unlock()
		return nil
	}
	return k.saveFileLocked()
}

// LastSave returns when the RDB file was written; the start of the server if it
// wasn't yet.
func (k *Keeper) LastSave() time.Time {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.lastSaveLocked()
}

// SaveForShutdown waits for a save that is under way: it lacks the last writes. Leadership goes
// first, so that nobody waits for the disk of a node that leaves; if there is
// no file, the node stays.
func (k *Keeper) SaveForShutdown() error {
	k.urgent.Store(true)
	defer k.urgent.Store(false)
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	if k.Node.Router.Cluster() {
		k.Node.Leadership.HandOver(ctx)
	}
	k.writing.Lock()
	k.countSave(false)
	err := k.save(false, k.Node.Router.Cluster())
	if err != nil {
		k.Node.Leadership.Stay()
	}
	return err
}

// SkipAtEnd says whether SaveAtEnd writes nothing: SHUTDOWN has written the file, or none shall be.
func (k *Keeper) SkipAtEnd(skip bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.skip = skip
}
