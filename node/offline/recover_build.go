package offline

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/quorate/quorate/node/datadir"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	"golang.org/x/sys/unix"

	"github.com/quorate/quorate/internal/descriptors"
	"github.com/quorate/quorate/store"
	"github.com/quorate/quorate/store/wal"
)

// After the permanent loss of a majority, "quorate recover" turns a stopped survivor into a new
// cluster of one node (recover.go). This file carries out that recovery so that it survives a crash
// at any point:
//
//  1. The new data is built in a staging directory inside the data directory. Its identity file is
//     written last, which is the commit point. Until then, the old data is unchanged.
//  2. The old data moves to a backup directory. It is never deleted.
//  3. The new data moves into place, again with the identity file last.
//
// After the commit point, the next recovery or server start completes the remaining steps.

const (
	recoveredDir = "recovered" // the staging directory
	// BeforePrefix, followed by the start of the new cluster's ID, names the old data's directory.
	BeforePrefix = "before-recovery"
)

// Run creates the new cluster, and returns the directory that keeps the old data.
func (r *Recovery) Run(ctx context.Context) (kept string, err error) {
	dir := r.sources[0].Dir
	staging := filepath.Join(dir, recoveredDir)
	if err := descriptors.RemoveAll(staging); err != nil { // left over from an interrupted recovery
		return "", err
	}
	if err := os.Mkdir(staging, 0o700); err != nil {
		return "", err
	}
	next, err := r.build(ctx, staging)
	if err == nil {
		err = datadir.KeepOwner(dir)
	}
	if err == nil {
		err = errors.Join(syncTree(staging), r.at("identity"))
	}
	if err != nil {
		return "", errors.Join(err, descriptors.RemoveAll(staging)) // the disk may be full
	}
	next.Path = datadir.IdentityPath(staging)
	if err := errors.Join(next.Save(), datadir.KeepOwner(dir)); err != nil {
		return "", fmt.Errorf("write the node's next identity: %w", err)
	}
	return FinishLocked(dir, r.at)
}

func (r *Recovery) at(step string) error {
	if r.Step == nil {
		return nil
	}
	return r.Step(step)
}

// copyBytes is the approximate size of each write when a log is copied.
const copyBytes = 1 << 20

// build writes the replicas of the new cluster into a directory, and returns the identity that goes with them.
func (r *Recovery) build(ctx context.Context, dir string) (next *datadir.Identity, err error) {
	was := r.sources[0].id
	next = &datadir.Identity{Version: was.Version, Needs: was.Needs, Node: was.Node, Mode: was.Mode, Log: was.Log, Beside: was.Beside,
		Cluster: r.next.Cluster, Founding: r.next.Image(), Groups: map[uint32]bool{}, GivenUp: map[uint32]bool{}}
	for _, s := range r.sources {
		if s.id.Version > next.Version {
			next.Version, next.Needs = s.id.Version, s.id.Needs
		}
	}
	var w *wal.WAL
	if was.Log == datadir.LogShared {
		if w, err = wal.Open(datadir.SharedLogDir(dir), wal.Options{Sync: wal.Never}); err != nil {
			return nil, err
		}
		defer func() { err = errors.Join(err, w.Close()) }()
	}
	for i := range r.Groups {
		g := &r.Groups[i]
		fmt.Fprintf(r.opt.Progress, "copying group %d\n", g.Group)
		if err := errors.Join(ctx.Err(), r.at("group")); err != nil {
			return nil, err
		}
		if err := r.copyReplica(g, dir, w); err != nil {
			return nil, fmt.Errorf("group %d: %w", g.Group, err)
		}
		next.Groups[g.Group] = true
	}
	if w != nil {
		return next, w.SetSync(wal.Always)
	}
	return next, nil
}

// copyReplica copies a replica into dir, and makes this node the only member of its group.
func (r *Recovery) copyReplica(g *RecoveredGroup, dir string, w *wal.WAL) (err error) {
	to := datadir.GroupDir(dir, g.Group)
	if err := cloneReplica(datadir.GroupDir(g.source.Dir, g.Group), to, r.sources[0].Dir); err != nil {
		return err
	}
	f, err := store.OpenFiles(to, true, hclog.NewNullLogger())
	if err != nil {
		return err
	}
	a, err := g.source.Archive(g.Group)
	if err != nil {
		return errors.Join(err, f.Close())
	}
	err = datadir.EmptyLog(f.Log) // A BoltDB log was copied with the directory.
	if err == nil && w != nil {
		f.Log = w.Group(g.Group)
	}
	if err == nil {
		err = copyLogTail(a, f.Log)
	}
	if err == nil {
		err = errors.Join(f.NoteLoss(), f.MakeSole(r.Node.ID, r.Node.PeerAddr()))
	}
	if err := errors.Join(err, a.Close(), f.Close()); err != nil {
		return err
	}
	// A recovering replica does not vote until it has caught up. Clear that mark, because no other
	// replica is left to catch up from.
	return store.SetRecovering(to, "")
}

// copyLogTail appends the entries after a replica's snapshot to an empty log.
func copyLogTail(a *store.Archive, to raft.LogStore) error {
	first, last, err := a.Behind()
	if err != nil {
		return err
	}
	var logs []*raft.Log
	size := 0
	for i := first; i <= last; i++ {
		l, err := a.Entry(i)
		if err != nil {
			return err
		}
		logs, size = append(logs, &l), size+len(l.Data)
		if size < copyBytes && len(logs) < 1000 && i < last {
			continue
		}
		if err := to.StoreLogs(logs); err != nil {
			return err
		}
		logs, size = nil, 0
	}
	return nil
}

// cloneReplica copies a replica's directory. Snapshots are immutable, so it hard-links them if
// possible, unless datadir.KeepOwner(dataDir) would then change the owner of the original.
func cloneReplica(from, to, dataDir string) error {
	return filepath.WalkDir(from, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		rel, err := filepath.Rel(from, path)
		if err != nil {
			return err
		}
		at := filepath.Join(to, rel)
		switch {
		case d.IsDir() && strings.HasSuffix(d.Name(), ".tmp"):
			return filepath.SkipDir // a snapshot that isn't finished
		case d.IsDir():
			return os.MkdirAll(at, 0o700)
		case !d.Type().IsRegular():
			return fmt.Errorf("%s is not a file", path)
		case d.Name() == "state.bin" && (os.Geteuid() != 0 || sameOwner(path, dataDir)) && os.Link(path, at) == nil:
			return nil
		}
		return copyFile(path, at)
	})
}

// sameOwner reports whether two files have the same owner and group.
func sameOwner(a, b string) bool {
	var x, y unix.Stat_t
	return unix.Stat(a, &x) == nil && unix.Stat(b, &y) == nil && x.Uid == y.Uid && x.Gid == y.Gid
}

func copyFile(from, to string) error {
	in, err := descriptors.Open(from)
	if err != nil {
		return err
	}
	defer in.Close()
	out, err := descriptors.OpenFile(to, os.O_CREATE|os.O_WRONLY|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	_, err = io.Copy(out, in)
	if err == nil {
		err = out.Sync()
	}
	return errors.Join(err, out.Close())
}

// syncTree syncs a directory and all directories below it.
func syncTree(dir string) error {
	return filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || !d.IsDir() {
			return err
		}
		return datadir.SyncDir(path)
	})
}

// FinishRecovery completes a recovery that was interrupted after its commit point. It returns the
// directory that keeps the old data, or "" if there is no such recovery.
func FinishRecovery(dir string) (kept string, err error) {
	if _, err := os.Stat(datadir.IdentityPath(dir)); errors.Is(err, fs.ErrNotExist) {
		dir = filepath.Join(dir, datadir.Name)
	}
	if _, err := os.Stat(datadir.IdentityPath(filepath.Join(dir, recoveredDir))); err != nil {
		return "", nil
	}
	lock, err := datadir.LockDir(dir)
	if err != nil {
		return "", err
	}
	defer lock.Close()
	return FinishLocked(dir, nil)
}

// FinishLocked is like FinishRecovery, for a data directory that the caller has locked. at is as
// for Recovery.Step. It is safe to repeat: whatever remains in the staging directory has yet to be
// moved, and the old identity is replaced last.
func FinishLocked(dir string, at func(string) error) (kept string, err error) {
	if at == nil {
		at = func(string) error { return nil }
	}
	staging := filepath.Join(dir, recoveredDir)
	if _, err := os.Stat(datadir.IdentityPath(staging)); errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	next, err := datadir.ReadIdentity(staging)
	if err != nil {
		return "", err
	}
	kept = filepath.Join(dir, BeforePrefix+"-"+next.Cluster[:8])
	if err := os.MkdirAll(kept, 0o700); err != nil {
		return "", err
	}
	if err := copyFile(datadir.IdentityPath(dir), datadir.IdentityPath(kept)); err != nil {
		return "", err
	}
	names, err := descriptors.ReadDir(dir)
	if err != nil {
		return "", err
	}
	isNew := map[string]bool{filepath.Base(datadir.SharedLogDir(dir)): next.Log == datadir.LogShared}
	for group := range next.Groups {
		isNew[filepath.Base(datadir.GroupDir(dir, group))] = true
	}
	for _, e := range names {
		name := e.Name()
		if name != filepath.Base(datadir.SharedLogDir(dir)) && name != datadir.AddressesFile && name != datadir.DisplacedFile && !strings.HasPrefix(name, datadir.GroupPrefix) {
			continue
		}
		if _, err := os.Stat(filepath.Join(staging, name)); isNew[name] && errors.Is(err, fs.ErrNotExist) {
			continue // An earlier attempt has already moved this new data into place.
		}
		if err := errors.Join(at("keep"), os.Rename(filepath.Join(dir, name), filepath.Join(kept, name))); err != nil {
			return "", fmt.Errorf("move the node's previous data aside: %w", err)
		}
	}
	if err := errors.Join(datadir.SyncDir(kept), datadir.SyncDir(dir)); err != nil {
		return "", err
	}
	for name := range isNew {
		err := at("place")
		if err == nil {
			err = os.Rename(filepath.Join(staging, name), filepath.Join(dir, name))
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return "", fmt.Errorf("move the new data into place: %w", err)
		}
	}
	if err := errors.Join(datadir.SyncDir(dir), at("switch"), datadir.KeepOwner(dir)); err != nil {
		return "", err
	}
	if err := os.Rename(datadir.IdentityPath(staging), datadir.IdentityPath(dir)); err != nil {
		return "", err
	}
	return kept, errors.Join(datadir.SyncDir(dir), descriptors.RemoveAll(staging))
}
