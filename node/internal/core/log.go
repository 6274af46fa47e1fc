package core

import (
	"errors"
	"fmt"

	"github.com/quorate/quorate/node/datadir"
	"github.com/quorate/quorate/store"
	"github.com/quorate/quorate/store/wal"
)

// OpenLog opens the node's log. A node must keep its log format, because the other format would
// find no entries.
func (r *Replicas) OpenLog() error {
	kind, groups, err := r.logKind()
	if err != nil {
		return err
	}
	r.n.Options.Files = func(_ uint32, dir string) (*store.Files, error) {
		// Always sync: the file also holds the term and vote, and a power failure can corrupt an
		// unsynced bolt file.
		return store.OpenFiles(dir, true, r.n.Log)
	}
	if kind != datadir.LogShared {
		return nil
	}
	dir := datadir.SharedLogDir(r.n.Options.Dir)
	if there, err := wal.Exists(dir); groups > 0 && err == nil && !there {
		return fmt.Errorf("the Raft log is missing from %s, and with it this node's votes and "+
			"acknowledged entries: wipe the whole data directory to rejoin as a new node", dir)
	}
	w, err := r.openShared(wal.Options{Sync: r.n.Options.Fsync, Failed: r.n.Options.Fatal})
	if err != nil {
		return err
	}
	r.wal.Store(w)
	r.n.Options.Files = func(group uint32, dir string) (*store.Files, error) {
		// Term and vote are always synced, whatever the policy for writes.
		f, err := store.OpenFiles(dir, true, r.n.Log)
		if err == nil {
			f.Log = w.Group(group)
		}
		return f, err
	}
	return nil
}

// logKind returns the node's log format and the number of groups in the log.
func (r *Replicas) logKind() (kind string, groups int, err error) {
	if err := r.n.UpdateIdentity(func(next *datadir.Identity) bool {
		if next.Log != "" {
			return false
		}
		if next.Log = datadir.LogBolt; len(next.Groups) == 0 {
			next.Log = r.n.Options.LogStore
		}
		return true
	}); err != nil {
		return "", 0, err
	}
	id := r.n.Identity()
	if id.Log != r.n.Options.LogStore {
		return "", 0, fmt.Errorf("this node's log is stored as %q: set quorate-log-store to that, "+
			`or convert it with "quorate log migrate --dir %s --to %s"`,
			id.Log, r.n.Options.Dir, r.n.Options.LogStore)
	}
	return id.Log, len(id.Groups), nil
}

// SetFsync changes the fsync policy of the shared log. Bolt logs are always synced.
func (r *Replicas) SetFsync(p wal.Sync) error {
	w := r.wal.Load()
	switch {
	case w != nil:
		r.fsync.Lock()
		defer r.fsync.Unlock()
		err := w.SetSync(p)
		if err == nil {
			r.n.Options.Fsync = p
		}
		return err
	case r.n.Options.LogStore == datadir.LogBolt:
		return nil
	}
	return errors.New("the log is being opened")
}

// SyncLog makes the log durable regardless of the fsync policy. A group that lost its first entry
// would have no members.
func (r *Replicas) SyncLog() error {
	w := r.wal.Load()
	r.fsync.Lock()
	defer r.fsync.Unlock()
	if w == nil || r.n.Options.Fsync == wal.Always {
		return nil
	}
	return errors.Join(w.SetSync(wal.Always), w.SetSync(r.n.Options.Fsync))
}

// SharedLog returns the log that all groups share. It returns nil if the log is not open, or if
// each group has its own file.
func (r *Replicas) SharedLog() *wal.WAL { return r.wal.Load() }

// TakeSharedLog detaches and returns the shared log, which may be nil. The caller must close it.
func (r *Replicas) TakeSharedLog() *wal.WAL { return r.wal.Swap(nil) }
