package core

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"

	"github.com/quorate/quorate/node/datadir"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
	"github.com/quorate/quorate/store/wal"
)

// A node survives a damaged log if its groups have other voters. It drops the damaged part, and its
// replicas recover from the others (see store/recovering.go). If no other node has the entries, the
// operator must decide by running "quorate log repair".
//
// The damaged files are kept for inspection. They can be as large as the whole log, which grows
// again beside them, so they could fill an otherwise sufficient disk. They are therefore deleted
// when space is low and the groups have all their entries. That does not wait for the replicas to
// recover, because recovery may need the space.

// openShared opens the shared log. It repairs damage if other nodes can restore the lost entries.
func (r *Replicas) openShared(o wal.Options) (*wal.WAL, error) {
	dir := datadir.SharedLogDir(r.n.Options.Dir)
	w, err := wal.Open(dir, o)
	var damage *wal.DamageError
	if !errors.As(err, &damage) {
		return w, err
	}
	id := r.n.Identity()
	kept, err := (&logRepair{dir: r.n.Options.Dir, id: &id, reason: err.Error()}).run()
	if err != nil {
		if r.n.Clustered() {
			err = fmt.Errorf("%w. If other nodes have replicas of its shards, you can also wipe the whole data directory to rejoin as a new node", err)
		}
		return nil, err
	}
	r.n.Log.Error("the log was damaged: this node continues without the damaged part, and votes again once it has caught up",
		"file", damage.File, "offset", damage.Offset, "reason", damage.What, "kept", kept)
	return wal.Open(dir, o)
}

// DeleteDamaged frees disk space by deleting the files that repairs have kept, unless they may hold
// the only copy of some entries.
func (r *Replicas) DeleteDamaged() {
	w := r.wal.Load()
	if w == nil {
		return
	}
	for group := range r.n.Identity().Groups {
		if replica := r.n.Replica(group); replica == nil || !replica.Covered() {
			return
		}
	}
	deleted, err := w.DeleteDamaged()
	if len(deleted) > 0 {
		r.n.Log.Warn("deleted damaged log files because the disk is low on space and other nodes have their entries", "files", deleted)
	}
	if err != nil {
		r.n.Log.Debug("cannot delete the damaged log files; retrying at the next disk check", "error", err)
	}
}

// RepairLog drops the damaged part of the log of the stopped node in dir. If vote is set, its
// replicas vote immediately instead of first recovering from other nodes.
func RepairLog(dir string, vote bool, out io.Writer) error {
	if _, err := os.Stat(datadir.IdentityPath(dir)); err != nil {
		return fmt.Errorf("no node data: %w", err)
	}
	lock, err := datadir.LockDir(dir)
	if err != nil {
		return err
	}
	defer lock.Close()
	r := logRepair{dir: dir, alone: true, vote: vote, reason: "quorate log repair", out: out}
	if r.id, err = datadir.ReadIdentity(dir); err != nil {
		return err
	}
	var kept []string
	if r.id.Log == datadir.LogShared {
		if kept, err = r.run(); err != nil {
			return err
		}
	}
	if !r.damaged {
		fmt.Fprintln(out, "The log is not damaged.")
	}
	for _, name := range kept {
		fmt.Fprintf(out, "The damaged data is kept as %s.\n", name)
	}
	if vote {
		if err := r.checkVote(); err != nil {
			return errors.Join(err, datadir.KeepOwner(dir))
		}
		for _, g := range r.groups() {
			if err := errors.Join(store.NoteLoss(datadir.GroupDir(dir, g)), store.SetRecovering(datadir.GroupDir(dir, g), "")); err != nil {
				return fmt.Errorf("group %d: %w", g, err)
			}
		}
		fmt.Fprintln(out, "All replicas on this node will vote after its next start.")
	}
	return datadir.KeepOwner(dir)
}

// logRepair is one repair of a node's shared log.
type logRepair struct {
	dir    string // The data directory.
	id     *datadir.Identity
	alone  bool // Repair even if a replica has no peers to recover from.
	vote   bool // Let the replicas vote without recovering.
	reason string
	out    io.Writer // Receives a summary of the remaining log. It may be nil.

	damaged bool // Set by run.
}

func (r *logRepair) groups() []uint32 { return slices.Sorted(maps.Keys(r.id.Groups)) }

func (r *logRepair) run() (kept []string, err error) {
	return wal.Repair(datadir.SharedLogDir(r.dir), r.prepare)
}

// isSole reports whether this node is the only one of a group's voters.
func (r *logRepair) isSole(voters []string) bool {
	return r.id.Mode != "cluster" && r.id.Cluster == "" || len(voters) == 1 && slots.NodeOf(voters[0]) == r.id.Node
}

// checkVote returns an error if a replica could elect itself only because it has forgotten its
// peers.
func (r *logRepair) checkVote() error {
	if r.id.Log != datadir.LogShared {
		return nil
	}
	w, err := wal.OpenToRead(datadir.SharedLogDir(r.dir))
	if err != nil {
		return err
	}
	defer w.Close()
	for _, g := range r.groups() {
		voters, _ := store.Voters(datadir.GroupDir(r.dir, g), w.Group(g)) // LostVoters reports the errors that matter.
		lost, err := store.LostVoters(datadir.GroupDir(r.dir, g), w.Group(g))
		if err != nil {
			return fmt.Errorf("group %d: %w", g, err)
		}
		if lost != nil && r.isSole(voters) && !r.isSole(lost) {
			return fmt.Errorf("the log of group %d ends before the other voters joined, so this node would overwrite their data: "+
				"use --vote on another node", g)
		}
	}
	return nil
}

// prepare checks the log as it will be after the repair, and marks replicas that have peers as
// recovering.
func (r *logRepair) prepare(w *wal.WAL) error {
	r.damaged = true
	var ask []uint32
	for _, g := range r.groups() {
		l := w.Group(g)
		voters, err := store.Voters(datadir.GroupDir(r.dir, g), l)
		alone := r.isSole(voters)
		if lost, failed := store.LostVoters(datadir.GroupDir(r.dir, g), l); failed != nil {
			err = failed
		} else if lost != nil {
			alone = r.isSole(lost)
		}
		// A recovering replica drops a log that has a gap.
		if _, gap := errors.AsType[*store.GapError](err); err != nil && (!gap || alone || r.vote) {
			return fmt.Errorf("%s; the replica of shard %d cannot start without the entries after the damage: %w", r.reason, g, err)
		}
		switch {
		case alone && !r.alone && r.id.Mode != "cluster" && r.id.Cluster != "":
			return fmt.Errorf("%s. Acknowledged writes after that point may be lost. If this node has a replica, keep them by "+
				"sending REPLICAOF NO ONE FORCE to that replica, and let this node rejoin with an empty data directory. "+
				`Otherwise, restore a backup, or continue without them by running "quorate log repair --dir %s"`, r.reason, r.dir)
		case alone && !r.alone:
			return fmt.Errorf("%s. Acknowledged writes after that point may be lost, and no other node has them: "+
				`restore a backup, or continue without them by running "quorate log repair --dir %s"`, r.reason, r.dir)
		case alone && len(voters) == 0:
			return fmt.Errorf("nothing would be left of shard %d: restore a backup, or wipe the data directory to start empty", g)
		case !alone:
			ask = append(ask, g)
		default:
			if err := store.NoteLoss(datadir.GroupDir(r.dir, g)); err != nil {
				return fmt.Errorf("group %d: %w", g, err)
			}
		}
		if r.out != nil {
			last, err := l.LastIndex()
			if err != nil {
				return err
			}
			fmt.Fprintf(r.out, "The log of group %d now ends with entry %d.\n", g, last)
			if alone && !r.isSole(voters) {
				fmt.Fprintf(r.out, "It names voters that have left since: run \"quorate recover --dir %s\" before you start the node.\n", r.dir)
			}
		}
	}
	for _, g := range ask {
		if err := store.SetRecovering(datadir.GroupDir(r.dir, g), r.reason); err != nil {
			return fmt.Errorf("group %d: %w", g, err)
		}
	}
	return nil
}
