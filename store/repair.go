package store

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/store/wal"
)

// This file repairs the files of a running replica, once a read has found them damaged. The state in
// memory includes every applied entry, so the replica takes a new snapshot, and deletes its log up to
// the damage. A follower that needed the entry then gets the snapshot.
//
// Fetching the entry from a peer would save that transfer. But it needs a protocol of its own, and does
// not help a single node or a damaged snapshot.
//
// If the memory lacks the entry, the process ends. At its next start, it drops the damaged part of the
// log, and recovers from its peers (recovering.go).

const (
	repairPause = 100 * time.Millisecond
	// repairRetry is the pause after a failed snapshot, which may have filled the disk.
	repairRetry = 10 * time.Second
	// appliedWithin is how long a damaged entry may stay unapplied. It may still be in the cache.
	appliedWithin = 10 * time.Second
)

var errNoIntactCopy = errors.New("this node has no intact copy in memory: start it again, so that it recovers from the other nodes")

// repairLoop runs until stop is closed. save takes a snapshot, and is nil for a witness.
func (r *Replica) repairLoop(stop <-chan struct{}, save func() error) {
	var inLog, inSnapshot <-chan struct{}
	log, shared := r.files.Log.(*wal.Log)
	if shared {
		inLog = log.DamageFound()
	}
	snapshots, ok := r.files.Snapshots.(*snapshotFiles)
	if ok && save != nil { // A witness fetches another one.
		inSnapshot = snapshots.damageFound
	}
	for {
		select {
		case <-stop:
			return
		case <-inLog:
			if _, err := log.Damage(); err != nil {
				found := time.Now()
				r.repair(stop, err, func() (bool, error) { return r.repairLog(log, save, found) })
			}
		case <-inSnapshot:
			if snapshots.newestIsDamaged() {
				r.repair(stop, ErrSnapshotChecksum, func() (bool, error) {
					r.advance() // After a restart, the library takes no snapshot until it has applied an entry.
					err := save()
					return !snapshots.newestIsDamaged(), err
				})
			}
		}
	}
}

// RepairFiles reads the files that a restart would load, and waits until any damage in them is repaired.
// Call it before closing a replica whose memory may be the only intact copy.
func (r *Replica) RepairFiles(ctx context.Context) error {
	log, shared := r.files.Log.(*wal.Log)
	snapshots, ok := r.files.Snapshots.(*snapshotFiles)
	if !shared || !ok {
		return nil
	}
	// Failed reads start the repair, so their errors are not needed here.
	first, _ := log.FirstIndex()
	if all, _ := snapshots.List(); len(all) > 0 {
		first = max(first, all[0].Index)
		snapshots.verify(all[0].ID)
	}
	for i, last := first, r.raft.LastIndex(); i <= last; i++ {
		_ = log.GetLog(i, &raft.Log{})
	}
	for _, damage := log.Damage(); damage != nil || snapshots.newestIsDamaged(); _, damage = log.Damage() {
		if !retry.SleepOrStop(ctx, r.stop, repairPause) {
			return errors.New("this node is still repairing a damaged file: try again")
		}
	}
	return nil
}

// repair repeats a step until it reports that the damage is gone.
func (r *Replica) repair(stop <-chan struct{}, damage error, step func() (done bool, err error)) {
	r.log.Error("a file of this replica is damaged: repairing it; check the disk", "error", damage)
	for {
		done, err := step()
		pause := repairPause
		switch {
		case done:
			r.log.Warn("the damaged file has been replaced")
			return
		case errors.Is(err, errNoIntactCopy) && r.opt.Disk != nil:
			r.opt.Disk.fatal(err)
			return
		case err != nil && !errors.Is(err, ErrSaving):
			r.log.Error("cannot repair the damaged file yet", "error", err)
			pause = repairRetry
		}
		if !retry.SleepOrStop(context.Background(), stop, pause) {
			return
		}
	}
}

// entryAsker is a transport through which a follower can ask its leader for an entry.
type entryAsker interface {
	AskForEntry(id raft.ServerID, addr raft.ServerAddress, limit time.Duration)
}

// advance makes the leader add an entry, unless one is waiting for a majority. That majority may
// need the repair first, so it does not wait.
func (r *Replica) advance() {
	if r.raft.CommitIndex() != r.raft.LastIndex() {
		return
	}
	if r.Leading() {
		r.Spread()
	} else if t, ok := r.trans.(entryAsker); ok {
		if addr, id := r.leader(); id != "" {
			t.AskForEntry(id, addr, r.opt.Timeout)
		}
	}
}

// repairLog takes one step towards a log without the damage that was found at the given time.
func (r *Replica) repairLog(log *wal.Log, save func() error, found time.Time) (done bool, err error) {
	index, damage := log.Damage()
	if index == 0 {
		return damage == nil, log.Compact()
	}
	all, err := r.files.Snapshots.List()
	if err != nil {
		return false, err
	}
	var covered uint64
	if len(all) > 0 {
		covered = all[0].Index
	}
	switch {
	case save == nil && index >= covered, // A witness also needs the entry at which its snapshot ends.
		!r.hasApplied(index) && time.Since(found) > appliedWithin:
		return false, fmt.Errorf("%w; %w", damage, errNoIntactCopy)
	case index == r.raft.LastIndex(): // The log must keep an end.
		r.advance()
	case index <= covered:
		return false, r.logs.DeleteRange(0, index)
	case r.hasApplied(index):
		r.advance() // The library ignores some entries, such as the first of a term, until a later one.
		return false, save()
	}
	return false, nil
}
