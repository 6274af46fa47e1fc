package store

import (
	"context"
	"errors"
	"fmt"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/fsm"
)

// A replica is halted if it keeps running out of memory at one entry. It then does not start
// (node/internal/storage/halt.go). This file has what that needs from its files, and from the
// replicas that still run.

// Survey returns the newest members in the files of a replica that is not running, and an entry that
// some replica is proved to have applied.
func (f *Files) Survey() (members []raft.Server, applied uint64, err error) {
	var snapshot raft.SnapshotMeta
	all, listErr := f.Snapshots.List()
	if len(all) > 0 {
		snapshot = *all[0]
	}
	last, err := f.Log.LastIndex()
	if err = errors.Join(err, listErr); err != nil {
		return nil, 0, err
	}
	var l raft.Log
	for i := last; i > snapshot.Index && len(l.Data) == 0; i-- {
		if err := f.Log.GetLog(i, &l); err != nil {
			return nil, 0, fmt.Errorf("log entry %d: %w", i, err)
		}
		if l.Type != raft.LogCommand {
			l.Data = nil
		}
	}
	h, _, _ := fsm.ParseHeader(l.Data) // Without a header, only the snapshot counts.
	c, err := lastConfiguration(snapshot.Configuration, f.Log, snapshot.Index+1, last)
	return c.Servers, max(h.Applied, snapshot.Index), err
}

// Fetch copies another replica's snapshot into the files of a replica that is not running. The
// replica keeps its vote and the later entries of its log.
func (f *Files) Fetch(ctx context.Context, from SnapshotSource, meta *raft.SnapshotMeta, log hclog.Logger) error {
	if term, intact, err := readTerm(f.Stable); err != nil {
		return err
	} else if intact && term < meta.Term {
		if err := writeTerm(f.Stable, meta.Term); err != nil {
			return err
		}
	}
	sink, err := f.Snapshots.Create(meta.Version, meta.Index, meta.Term, meta.Configuration, meta.ConfigurationIndex, nil)
	if err != nil {
		return err
	}
	if err := download(ctx, sink, from, meta, log, func() {}); err != nil {
		return errors.Join(err, sink.Cancel())
	}
	return sink.Close()
}

// LearnCommitted makes a replica that has no leader apply its log up to a committed entry. Halted
// replicas do not vote, so there may be no leader to tell it. The library ignores the call if the log
// has no entry with this index and term.
func (r *Replica) LearnCommitted(index, term uint64) {
	own, ok := r.trans.(interface{ Offer(request any) })
	if _, leader := r.raft.LeaderWithID(); ok && leader == "" && r.raft.CommitIndex() < index {
		own.Offer(&raft.AppendEntriesRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax},
			Term: r.raft.CurrentTerm(), PrevLogEntry: index, PrevLogTerm: term, LeaderCommitIndex: index})
	}
}

// SetLeftOut replaces ReplicaOptions.LeftOut in a replica that applies no entries.
func (r *Replica) SetLeftOut(list []fsm.Poison) { r.logs.leftOut.Store(&list) }

// amend removes from an entry the operations that an operator has left out.
func (o *overlapLog) amend(l *raft.Log) {
	if list := o.leftOut.Load(); list != nil {
		l.Data = fsm.Amend(*list, l.Index, l.Data)
	}
}
