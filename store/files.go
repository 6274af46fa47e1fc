package store

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	"go.etcd.io/bbolt"

	"github.com/quorate/quorate/internal/descriptors"
	"github.com/quorate/quorate/internal/fsutil"
	"github.com/quorate/quorate/store/fault"
)

// Files are what one replica keeps between runs: log, stable state (term,
// vote) and snapshots. Term and vote are in raft-boltdb, which can't be built with hashicorp/raft 1.8: that asks for
// a version of go-metrics without a package that raft-boltdb imports.
type Files struct {
	Log       raft.LogStore
	Stable    raft.StableStore
	Snapshots raft.SnapshotStore
	Close     func() error

	// Temp opens a file without a name, which is gone when it is closed; nil: there is
	// nowhere to have one.
	Temp func() (*os.File, error)

	// GraphDir is the directory for the graphs of vector indexes. If it is empty, they are not saved.
	GraphDir string

	writeTime time.Duration // How long it took to open the bolt file, which includes one write.
}

// OpenFiles opens or creates the files of a replica in dir. sync reports whether
// a write returns only when it is on stable storage; without it a crash of the
// machine can lose acknowledged writes.
func OpenFiles(dir string, sync bool, log hclog.Logger) (*Files, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("create replica directory: %w", err)
	}
	fault.Point("replica: after its directory is made")
	path := filepath.Join(dir, "raft.db")
	if _, err := os.Stat(path); errors.Is(err, os.ErrNotExist) {
		if err := createBolt(path); err != nil {
			return nil, fmt.Errorf("create log in %s: %w", dir, err)
		}
	}
	began := time.Now()
	bolt, err := openBolt(path, !sync)
	writeTime := time.Since(began)
	if errors.Is(err, bbolt.ErrTimeout) {
		return nil, fmt.Errorf("open log in %s: another process is using it", dir)
	}
	if err != nil {
		return nil, fmt.Errorf("open log in %s: %w", dir, err)
	}
	// A term shows that an earlier call has completed, and has synced the directories.
	_, missing := os.Stat(filepath.Join(dir, snapshotDir))
	term, _, _ := readTerm(bolt)
	snaps, err := openSnapshots(dir, log.Named("snapshot"))
	if err != nil {
		return nil, errors.Join(fmt.Errorf("open snapshots in %s: %w", dir, err), bolt.Close())
	}
	// What was made here is found again after a power failure.
	if term == 0 || missing != nil {
		if err := errors.Join(fsutil.SyncDir(dir), fsutil.SyncDir(filepath.Dir(filepath.Clean(dir)))); err != nil {
			return nil, errors.Join(fmt.Errorf("sync replica directory: %w", err), bolt.Close())
		}
	}
	fault.Point("replica: after its files are made")
	return &Files{Log: bolt, Stable: bolt, Snapshots: snaps, Close: bolt.Close, Temp: func() (*os.File, error) { return nameless(dir) },
		GraphDir: filepath.Join(dir, graphDir), writeTime: writeTime}, nil
}

// createBolt makes an empty bolt file, which has its name only when it is complete: one that a power
// failure has left half written can't be opened.
func createBolt(path string) error {
	aside := path + ".new"
	if err := descriptors.RemoveAll(aside); err != nil { // a crash has left it
		return err
	}
	bolt, err := openBolt(aside, false)
	if err != nil {
		return err
	}
	if err := bolt.Close(); err != nil {
		return err
	}
	fault.Point("replica: before its bolt file gets its name")
	if err := os.Rename(aside, path); err != nil {
		return err
	}
	return fsutil.SyncDir(filepath.Dir(path))
}

// openBolt opens a bolt file.
func openBolt(path string, noSync bool) (bolt *boltStore, err error) {
	if err := checkBolt(path); err != nil {
		return nil, err
	}
	// Bolt panics where it finds something damaged.
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("%s is damaged: %v", path, p)
		}
	}()
	// The freelist isn't written at each commit: it is rebuilt at opening.
	return newBolt(path, noSync, &bbolt.Options{Timeout: time.Second, NoFreelistSync: true,
		FreelistType: bbolt.FreelistMapType, InitialMmapSize: 64 << 20, OpenFile: descriptors.OpenFile})
}

// Used reports whether the replica has ever had anything: a term, a vote, an entry or a snapshot.
func (f *Files) Used() (bool, error) {
	if _, err := f.Stable.Get([]byte(keyVote)); err == nil || unlessNotFound(err) != nil {
		return true, unlessNotFound(err)
	}
	return raft.HasExistingState(f.Log, f.Stable, f.Snapshots)
}

// UndoBootstrap forgets the term that a new group begins with, if a crash has kept its first entry from
// following: with a term the library takes a group for founded. Nobody leads or votes in that term.
func (f *Files) UndoBootstrap() error {
	term, right, err := readTerm(f.Stable)
	if err != nil || !right || term != 1 {
		return err
	}
	if _, err := f.Stable.Get([]byte(keyVote)); err == nil || unlessNotFound(err) != nil {
		return unlessNotFound(err)
	}
	last, err := f.Log.LastIndex()
	if err != nil || last > 0 {
		return err
	}
	if snaps, err := f.Snapshots.List(); err != nil || len(snaps) > 0 {
		return err
	}
	return writeTerm(f.Stable, 0)
}

// check looks for what would make the library go wrong quietly, before it
// starts: a log that lacks entries behind the newest snapshot, and one that
// disagrees with it at its index (hashicorp/raft issue 697), which is dropped, as the
// snapshot is committed and the log's tail is not. So is what an installed
// snapshot has left behind of an older log. A snapshot that can't be read stops the
// start by itself.
func (f *Files) check(log hclog.Logger) error {
	snaps, err := f.Snapshots.List()
	if err != nil {
		return fmt.Errorf("list snapshots: %w", err)
	}
	first, err := f.Log.FirstIndex()
	if err != nil {
		return fmt.Errorf("read log: %w", err)
	}
	last, err := f.Log.LastIndex()
	if err != nil {
		return fmt.Errorf("read log: %w", err)
	}
	if err := f.checkTerm(last, snaps, log); err != nil {
		return err
	}
	newest := &raft.SnapshotMeta{}
	if len(snaps) > 0 {
		newest = snaps[0]
	}
	if first > newest.Index+1 {
		// The shared log copies old entries to its end, so a repair can lose them and keep later ones.
		if reason, err := f.Stable.Get([]byte(keyRecovering)); err == nil && len(reason) > 0 {
			log.Warn("dropping a log whose first entries were damaged", "first", first, "snapshot", newest.Index)
			return f.Log.DeleteRange(first, last)
		}
		return &GapError{First: first, Snapshot: newest.Index}
	}
	if first == 0 || newest.Index < first {
		return nil
	}
	var at raft.Log
	err = raft.ErrLogNotFound
	if newest.Index <= last {
		err = f.Log.GetLog(newest.Index, &at)
	}
	if errors.Is(err, raft.ErrLogNotFound) {
		// The snapshot came from another node, and a crash kept what was before it
		// from being deleted: entries that may never have been committed.
		log.Info("dropping the log from before an installed snapshot", "first", first, "snapshot", newest.Index)
		return f.Log.DeleteRange(first, min(newest.Index, last))
	}
	if err != nil {
		return fmt.Errorf("read log entry %d: %w", newest.Index, err)
	}
	if at.Term != newest.Term {
		log.Warn("dropping a log that disagrees with the newest snapshot",
			"index", newest.Index, "log-term", at.Term, "snapshot-term", newest.Term)
		return f.Log.DeleteRange(first, last)
	}
	return nil
}

// nameless opens a file in dir that has no name any more.
func nameless(dir string) (*os.File, error) {
	f, err := descriptors.CreateTemp(dir, "temp-*.rdb")
	if err != nil {
		return nil, err
	}
	if err := os.Remove(f.Name()); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}
