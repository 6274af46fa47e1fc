package storage

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/gradual"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
)

// Follow writes the selected data of the shards that this node leads as one RDB file. It returns
// the file, positioned at its start, and its size. begin is called for each shard at the moment of
// its snapshot. The file is unlinked and disappears when it is closed.
//
// The file is buffered on disk because its reader may be slow, and writes use extra memory while a
// snapshot is open.
func (fl *Files) Follow(file fsm.File, begin func(g *store.Group)) (r io.ReadCloser, size int64, err error) {
	parts, done, err := fl.follow(file, begin)
	defer done()
	if err != nil {
		return nil, 0, err
	}
	return fl.snapshotFile(file, parts)
}

// follow opens snapshots of the groups that this node leads; done closes them.
func (fl *Files) follow(file fsm.File, begin func(g *store.Group)) (parts []fsm.SnapshotPart, done func(), err error) {
	var opened []func()
	done = func() {
		for _, d := range opened {
			d()
		}
	}
	led := fl.reads.LedGroups()
	switch { // An empty file would make the replica drop its data.
	case len(led) > 0:
	case fl.n.ClusterMode():
		return nil, done, store.ErrNotLeader
	default: // A clustered plain-mode node accepts clients before it has loaded its data.
		return nil, done, store.ErrLoading
	}
	if fl.n.PlainCluster() && len(led) < shardsWithSlots(fl.n.Map()) {
		return nil, done, fmt.Errorf("%w: it has replicas of %d shards", ErrIncomplete, len(led))
	}
	for _, g := range led {
		part, d, err := fl.followGroup(g, file, func() { begin(g) })
		if err != nil {
			return nil, done, err
		}
		parts, opened = append(parts, part), append(opened, d)
	}
	if fl.n.PlainCluster() {
		return parts, done, fl.allSlots(parts, nil)
	}
	return parts, done, nil
}

// shardsWithSlots returns the number of shards that own slots in plain mode.
func shardsWithSlots(m *slots.Map) (count int) {
	if !m.Sharded() {
		return 1
	}
	for id := range m.Groups {
		if slices.Contains(m.Slots[:], id) {
			count++
		}
	}
	return count
}

// A temporaryFile has no name.
type temporaryFile struct{ *os.File }

// Close implements io.Closer.
func (f temporaryFile) Close() error {
	gradual.Free(f.File)
	return f.File.Close()
}

// untilCanceled is a writer that fails once canceled, which may be nil, returns true.
type untilCanceled struct {
	io.Writer
	canceled func() bool
}

// Write implements io.Writer.
func (w untilCanceled) Write(b []byte) (int, error) {
	if w.canceled != nil && w.canceled() {
		return 0, errors.New("the connection was closed")
	}
	return w.Writer.Write(b)
}

// snapshotFile writes snapshots to one unlinked RDB file.
func (fl *Files) snapshotFile(kind fsm.File, parts []fsm.SnapshotPart) (file io.ReadCloser, size int64, err error) {
	f, err := os.CreateTemp(fl.n.Options.Dir, "sync-*.rdb")
	if err != nil {
		return nil, 0, err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, temporaryFile{f}.Close())
		}
	}()
	if err := os.Remove(f.Name()); err != nil {
		return nil, 0, err
	}
	w := store.PaceUnless(untilCanceled{gradual.NewWriter(f), kind.Canceled}, kind.Urgent, slices.Collect(maps.Values(fl.n.Groups()))...)
	if err := fsm.WriteFile(w, kind, parts); err != nil {
		return nil, 0, err
	}
	if size, err = f.Seek(0, io.SeekCurrent); err != nil {
		return nil, 0, err
	}
	if _, err = f.Seek(0, io.SeekStart); err != nil {
		return nil, 0, err
	}
	return temporaryFile{f}, size, nil
}

// followGroup opens a snapshot that includes all acknowledged writes. In plain mode, a follower can
// provide it after catching up.
func (fl *Files) followGroup(g *store.Group, file fsm.File, begin func()) (fsm.SnapshotPart, func(), error) {
	if !fl.n.PlainCluster() {
		g.AwaitWriteBacks(writeBackTimeout)
		return g.Follow(file, begin)
	}
	if err := fl.forwarder.Of(g.ID()).CatchUp(); err != nil {
		return fsm.SnapshotPart{}, nil, err
	}
	g.AwaitWriteBacks(writeBackTimeout) // Later ones reach a replica through the feed.
	return g.FollowHere(file, begin)
}
