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

	"github.com/quorate/quorate/internal/descriptors"
	"github.com/quorate/quorate/store"
	"github.com/quorate/quorate/store/wal"
)

// The new cluster's data is built in a directory below the node's own, whose identity is written last. From then on it counts:
// what was there before moves to another directory, the new data takes its place, and the identity comes last again. Each step
// can be repeated, by the next recovery or by the next start of the server. Before that point nothing has changed. What was
// there before is never deleted.

const (
	recoveredDir = "recovered"       // where the new data is built
	BeforePrefix = "before-recovery" // what was there before, with the first digits of the new cluster's ID
)

// Run makes the new cluster, and returns where the data from before is kept.
func (r *Recovery) Run(ctx context.Context) (kept string, err error) {
	dir := r.sources[0].Dir
	aside := filepath.Join(dir, recoveredDir)
	if err := descriptors.RemoveAll(aside); err != nil { // an interrupted recovery has left it
		return "", err
	}
	if err := os.Mkdir(aside, 0o700); err != nil {
		return "", err
	}
	next, err := r.build(ctx, aside)
	if err == nil {
		err = datadir.KeepOwner(dir)
	}
	if err == nil {
		err = errors.Join(syncTree(aside), r.at("identity"))
	}
	if err != nil {
		return "", errors.Join(err, descriptors.RemoveAll(aside)) // the disk may be full
	}
	next.Path = datadir.IdentityPath(aside)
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

// copyBytes is about how much of a log is copied in one write.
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

// copyReplica makes this node the only member of a copy of a group.
func (r *Recovery) copyReplica(g *RecoveredGroup, dir string, w *wal.WAL) (err error) {
	to := datadir.GroupDir(dir, g.Group)
	if err := cloneReplica(datadir.GroupDir(g.source.Dir, g.Group), to); err != nil {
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
	err = datadir.EmptyLog(f.Log) // of a log in a file of its own
	if err == nil && w != nil {
		f.Log = w.Group(g.Group)
	}
	if err == nil {
		err = copyBehind(a, f.Log)
	}
	if err == nil {
		err = errors.Join(f.NoteLoss(), f.MakeSole(r.Node.ID, r.Node.PeerAddr()))
	}
	if err := errors.Join(err, a.Close(), f.Close()); err != nil {
		return err
	}
	return store.SetRecovering(to, "") // there is nobody left who could bring it up to date
}

// copyBehind appends what a replica has behind its snapshot to an empty log.
func copyBehind(a *store.Archive, to raft.LogStore) error {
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

// cloneReplica copies a replica's directory. Snapshots never change, so they are linked where that can be done.
func cloneReplica(from, to string) error {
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
		case d.Name() == "state.bin" && os.Link(path, at) == nil:
			return nil
		}
		return copyFile(path, at)
	})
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

// syncTree makes the names in a directory and those below it durable.
func syncTree(dir string) error {
	return filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || !d.IsDir() {
			return err
		}
		return datadir.SyncDir(path)
	})
}

// FinishRecovery goes on with a recovery that was broken off when the new data was complete, and returns where the data from
// before is kept, "" if there is none to go on with.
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

// FinishLocked puts the new data in the place of the old, if it is complete. It can be repeated: what is still in the
// directory of the new data isn't in its place yet, and the old identity stays until all else is.
func FinishLocked(dir string, at func(string) error) (kept string, err error) {
	if at == nil {
		at = func(string) error { return nil }
	}
	aside := filepath.Join(dir, recoveredDir)
	if _, err := os.Stat(datadir.IdentityPath(aside)); errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	next, err := datadir.ReadIdentity(aside)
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
		if _, err := os.Stat(filepath.Join(aside, name)); isNew[name] && errors.Is(err, fs.ErrNotExist) {
			continue // it is the new one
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
			err = os.Rename(filepath.Join(aside, name), filepath.Join(dir, name))
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return "", fmt.Errorf("move the new data into place: %w", err)
		}
	}
	if err := errors.Join(datadir.SyncDir(dir), at("switch"), datadir.KeepOwner(dir)); err != nil {
		return "", err
	}
	if err := os.Rename(datadir.IdentityPath(aside), datadir.IdentityPath(dir)); err != nil {
		return "", err
	}
	return kept, errors.Join(datadir.SyncDir(dir), descriptors.RemoveAll(aside))
}
