package core

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/quorate/quorate/internal/descriptors"
	"github.com/quorate/quorate/internal/planted"
	"github.com/quorate/quorate/node/datadir"
)

// Forget deletes what this node has of a group whose replica isn't its own any
// more, for good. The identity goes first: what a crash
// leaves of a replica that it names as removed is deleted at the next start. Without its files, the identity
// would say that they are lost.
//
// A replica that was removed never comes back to this node, whatever a map says. At a start the control group's log is
// applied entry by entry, so older maps pass by that still name the node as a member. An empty replica under the old
// ID could vote, and bring a leader about who lacks what the deleted log had acknowledged. To wait for
// a confirmed map was turned down: each start would depend on the control group's quorum, and the answer could be old at
// once. The map keeps the same list (slots.Group.Former), so that the group's place goes to another node, or to this
// machine under a new ID.
func (r *Replicas) Forget(group uint32) error {
	if err := r.n.UpdateIdentity(func(next *datadir.Identity) bool {
		delete(next.Groups, group)
		next.GivenUp[group] = !planted.On(planted.RemovedReplicaReturns)
		return true
	}); err != nil {
		return err
	}
	return r.DeleteFiles(group)
}

// DeleteFiles deletes the log and the files of a replica.
func (r *Replicas) DeleteFiles(group uint32) error {
	if w := r.wal.Load(); w != nil {
		if err := w.Drop(group); err != nil {
			return fmt.Errorf("delete the log of shard %d: %w", group, err)
		}
	}
	// The log first: it is found by the directory.
	return descriptors.RemoveAll(r.DirOf(group))
}

// CheckFiles compares the replicas that are on the disk with those that the identity names, before any is opened.
// What is left of one that was removed is deleted, and so are files that were never used: a crash has kept
// the identity from naming them. Any other difference is damage. Then nothing is deleted, and no group is
// founded again: this node's vote could bring a leader about who lacks what was acknowledged.
func (r *Replicas) CheckFiles() error {
	id, found := r.n.Identity(), map[uint32]bool{}
	names, err := descriptors.ReadDir(r.n.Options.Dir)
	if err != nil {
		return fmt.Errorf("look for replicas: %w", err)
	}
	for _, name := range names {
		text, ok := strings.CutPrefix(name.Name(), datadir.GroupPrefix)
		if group, err := strconv.ParseUint(text, 10, 32); ok && err == nil && r.DirOf(uint32(group)) == filepath.Join(r.n.Options.Dir, name.Name()) {
			found[uint32(group)] = true
		}
	}
	if w := r.wal.Load(); w != nil {
		for _, group := range w.Groups() {
			found[group] = true
		}
	}
	var unknown []uint32
	for _, group := range slices.Sorted(maps.Keys(found)) {
		if id.Groups[group] {
			continue
		}
		if !id.GivenUp[group] {
			used, err := r.used(group)
			if err != nil {
				return fmt.Errorf("inspect the replica of shard %d, which %s does not list: %w", group, id.Path, err)
			}
			if used && !planted.On(planted.UnknownReplicaDeleted) {
				unknown = append(unknown, group)
				continue
			}
		}
		r.n.Log.Info("deleting the remains of a replica that was removed or never used", "group", group)
		if err := r.DeleteFiles(group); err != nil {
			return err
		}
	}
	var missing []uint32
	for _, group := range slices.Sorted(maps.Keys(id.Groups)) {
		if r.lost(group) != nil {
			missing = append(missing, group)
		}
	}
	switch {
	case unknown != nil:
		return fmt.Errorf("%s is damaged: it does not list the replicas of shards %v, which are "+
			"present; of those that it lists, %v are missing. Restore the file, or "+
			"wipe the whole data directory to rejoin as a new node", id.Path, unknown, missing)
	case missing != nil:
		return r.lost(missing[0])
	}
	// One that an earlier release has written, without a checksum, is as it should be.
	return r.n.UpdateIdentity((*datadir.Identity).TakeUnsigned)
}

// used reports whether a replica that the identity doesn't name has ever had anything.
func (r *Replicas) used(group uint32) (bool, error) {
	if w := r.wal.Load(); w != nil {
		if last, err := w.Group(group).LastIndex(); err != nil || last > 0 {
			return true, err
		}
	}
	f, err := r.n.Options.Files(group, r.DirOf(group))
	if err != nil {
		return false, err
	}
	used, err := f.Used()
	return used, errors.Join(err, f.Close())
}

// lost returns an error if the files of a replica that this node has are gone.
func (r *Replicas) lost(group uint32) error {
	dir := r.DirOf(group)
	if info, err := os.Stat(filepath.Join(dir, "raft.db")); (errors.Is(err, os.ErrNotExist) || err == nil && info.Size() == 0) && !planted.On(planted.WipedReplicaVotes) {
		return fmt.Errorf("the Raft log of shard %d is missing from %s, and with it this node's votes and "+
			"acknowledged entries: wipe the whole data directory to rejoin as a new node", group, dir)
	}
	return nil
}
