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
	"github.com/quorate/quorate/node/datadir"
)

// Forget permanently deletes the local replica of a group. It updates the identity first, so that
// the next start deletes whatever a crash leaves behind. In the opposite order, the missing files
// would look like data loss.
//
// A removed replica never returns to this node, whatever a map says. At startup, replaying the
// control log produces old maps that still list the node. An empty replica under the old ID could
// vote for a leader that lacks entries which the deleted log had acknowledged. Waiting for a
// confirmed map would not do: every start would depend on the control group's quorum, and the
// answer could be stale at once. The map keeps the same list (slots.Group.Former), so that the
// replica goes to another node, or to this machine under a new ID.
func (r *Replicas) Forget(group uint32) error {
	if err := r.n.UpdateIdentity(func(next *datadir.Identity) bool {
		delete(next.Groups, group)
		next.GivenUp[group] = true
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
	// The log must go first, because cleanup finds it through the directory.
	return descriptors.RemoveAll(r.DirOf(group))
}

// CheckFiles compares the replicas on disk with those in the identity, before any is opened. It
// deletes the remains of removed replicas, and unused files that a crash kept out of the identity.
// Any other difference is corruption, which it reports without deleting that replica or
// bootstrapping the group again: this node's vote could elect a leader that lacks acknowledged
// entries.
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
			if used {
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
	// An identity that an older release wrote without a checksum is now verified.
	return r.n.UpdateIdentity((*datadir.Identity).TakeUnsigned)
}

// used reports whether a replica that is not in the identity has ever stored anything.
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

// lost returns an error if the files of a registered replica are missing.
func (r *Replicas) lost(group uint32) error {
	dir := r.DirOf(group)
	if info, err := os.Stat(filepath.Join(dir, "raft.db")); errors.Is(err, os.ErrNotExist) || err == nil && info.Size() == 0 {
		return fmt.Errorf("the Raft log of shard %d is missing from %s, and with it this node's votes and "+
			"acknowledged entries: wipe the whole data directory to rejoin as a new node", group, dir)
	}
	return nil
}
