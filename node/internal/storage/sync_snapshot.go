package storage

import (
	"errors"
	"fmt"
	"io"
	"os"
	"slices"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
)

// Follow writes the state of the groups that this node leads, as far as it is
// wanted, as one RDB file and returns it, with its size, from its beginning. begin is called for each
// group at the moment whose state the file has. The file has no name any more and
// is gone when it is closed.
//
// It lies on the disk and not in memory because whoever reads it may be slow: for
// as long as a snapshot is open, what is written costs memory.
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
	switch { // a file without a key would have the replica drop its data
	case len(led) > 0:
	case fl.n.ClusterMode():
		return nil, done, store.ErrNotLeader
	default: // one of several plain nodes takes clients before it has loaded its own data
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
	return parts, done, nil
}

// shardsWithSlots returns how many groups a server in plain mode has that serve slots.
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

// snapshotFile writes snapshots as one RDB file without a name.
func (fl *Files) snapshotFile(kind fsm.File, parts []fsm.SnapshotPart) (file io.ReadCloser, size int64, err error) {
	f, err := os.CreateTemp(fl.n.Options.Dir, "sync-*.rdb")
	if err != nil {
		return nil, 0, err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, f.Close())
		}
	}()
	if err := os.Remove(f.Name()); err != nil {
		return nil, 0, err
	}
	if err := fsm.WriteFile(f, kind, parts); err != nil {
		return nil, 0, err
	}
	if size, err = f.Seek(0, io.SeekCurrent); err != nil {
		return nil, 0, err
	}
	if _, err = f.Seek(0, io.SeekStart); err != nil {
		return nil, 0, err
	}
	return f, size, nil
}

// followGroup opens a snapshot of a group with all that was acknowledged so far. In plain mode on several nodes each
// may give its own replica's, once that has caught up.
func (fl *Files) followGroup(g *store.Group, file fsm.File, begin func()) (fsm.SnapshotPart, func(), error) {
	if !fl.n.PlainCluster() {
		return g.Follow(file, begin)
	}
	if err := fl.forwarder.Of(g.ID()).CatchUp(); err != nil {
		return fsm.SnapshotPart{}, nil, err
	}
	return g.FollowHere(file, begin)
}
