package restores

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/staging"
	"github.com/quorate/quorate/internal/wire"
	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/node/internal/shardrpc"
	"github.com/quorate/quorate/slots/hashslot"
)

// This file implements the steps of STAGE, which replaces all data with a backup, in all shards or
// in none. The client sends each shard a stream of records, which its replicas store on disk
// (stage) while the old data stays in use. The commit deletes the old data under a lock on all
// keys, and each shard then loads its stream. fsm/staging.go explains the protocol.

// Restores is a node's part in atomic restores. The text of each error is a reply for the client, and every
// method may be repeated. It is safe for concurrent use.
type Restores struct {
	n          *core.Core
	leaders    *core.Leaders
	everywhere func(*fsm.Unit) error
}

// New returns the part, and adds the request that it answers as a primary. everywhere runs an operation
// under the lock on all keys.
func New(n *core.Core, leaders *core.Leaders, everywhere func(*fsm.Unit) error) *Restores {
	r := &Restores{n, leaders, everywhere}
	leaders.AddService(core.SvcRestore, r.serve)
	return r
}

// Begin starts a restore. The result tells which slots each shard expects.
func (r *Restores) Begin(ctx context.Context, id uint64) ([]staging.Status, error) {
	all, err := r.askAll(ctx, request{id, stageStep, fsm.BeginStage(id)})
	return all, cmp.Or(err, covers(all))
}

// Write adds to the stream of one shard.
func (r *Restores) Write(ctx context.Context, id uint64, shard uint32, at uint64, data []byte) error {
	if !slices.Contains(r.shards(), shard) {
		return errors.New(fsm.ErrStageMoved)
	}
	if err := r.checkDisks(ctx, shard, at, uint64(len(data))); err != nil {
		return err
	}
	_, err := r.ask(ctx, shard, request{id, stageStep, fsm.WriteStage(id, at, data)})
	return err
}

// Status describes a restore in all shards.
func (r *Restores) Status(ctx context.Context, id uint64) ([]staging.Status, error) {
	return r.askAll(ctx, request{id: id})
}

// Abort discards a restore. If it succeeds and no shard reports a commit, there will never be one.
func (r *Restores) Abort(ctx context.Context, id uint64) ([]staging.Status, error) {
	return r.askAll(ctx, request{id, stageStep, fsm.AbortStage(id)})
}

// Commit switches all shards to their staged data if that fits into maxmemory and the memory of
// each node, and returns warnings. If it fits only without the entries of change capture streams,
// those are dropped (verdict.trim). Commit does not wait until the data is loaded.
func (r *Restores) Commit(ctx context.Context, id uint64) (warnings []string, err error) {
	all, err := r.Status(ctx, id)
	if staging.AnyCommitted(all) {
		return nil, nil
	}
	if err = cmp.Or(err, staged(all)); err != nil {
		return nil, err
	}
	verdict, err := fit(all, r.n.Map(), r.n.ClusterMode())
	if err != nil {
		return nil, err
	}
	if len(all) == 1 {
		_, err = r.ask(ctx, all[0].Shard, request{id, switchStep, wire.AppendBool(nil, verdict.trim)})
		return verdict.warnings(), err
	}
	refusal, err := run(r.everywhere, fsm.SwitchStage(id, len(all), verdict.trim))
	// The shard that ran the commit has no staged data. Find out why: an earlier attempt may have
	// committed, the data may have been discarded, or that shard was added after the restore began.
	if refusal == fsm.ErrStageGone {
		all, err = r.Status(ctx, id)
		if staging.AnyCommitted(all) {
			return verdict.warnings(), nil
		}
		return nil, cmp.Or(err, staged(all), errors.New(fsm.ErrStageMoved))
	}
	return verdict.warnings(), replyFor(refusal, err)
}

// staged returns an error unless the shards have whole streams for all slots.
func staged(all []staging.Status) error {
	if err := covers(all); err != nil {
		return err
	}
	for _, st := range all {
		switch {
		case st.Phase == staging.Receiving:
			return fmt.Errorf("ERR the stream of shard %d is incomplete", st.Shard)
		case st.Phase == staging.Absent && len(st.Slots) == 0: // The slot map is ahead of the shard.
			return errors.New(fsm.ErrStageMoved)
		case st.Phase != staging.Staged:
			return errors.New(fsm.ErrStageGone)
		}
	}
	return nil
}

// Merge implements STAGE MERGE, which is not a step of an atomic restore. It serves restores that
// write key by key with RESTORE, which cannot write a backup's hidden metadata: the stored replies
// of ONCE and the last fencing token of each slot. Merge adds these (encoded staging.Hidden values)
// to the live data of their shards, so that a retried command does not run twice and no token is
// issued again.
func (r *Restores) Merge(ctx context.Context, values []byte) error {
	parts := map[uint32][]byte{}
	for in := (wire.Reader{Rest: values}); len(in.Rest) > 0; {
		h := staging.ReadHidden(&in)
		if in.Bad {
			return errors.New("ERR malformed metadata")
		}
		shard := r.shardOf(hashslot.Of(h.Key))
		parts[shard] = h.Append(parts[shard])
	}
	for shard, part := range parts {
		if _, err := r.ask(ctx, shard, request{step: mergeStep, data: part}); err != nil {
			return err
		}
	}
	return nil
}

// Loading reports whether a replica on this node is loading restored data.
func (r *Restores) Loading() bool {
	for _, g := range r.n.Groups() {
		if _, loading := g.Restoring(); loading {
			return true
		}
	}
	return false
}

// shardOf returns zero for an unassigned slot.
func (r *Restores) shardOf(slot uint16) uint32 {
	if m := r.n.Map(); r.n.ClusterMode() || m.Sharded() {
		return m.Slots[slot]
	}
	return core.PlainGroup
}

// shards returns the shards that have slots, in order. The first is zero if a slot is unassigned.
func (r *Restores) shards() []uint32 {
	if m := r.n.Map(); r.n.ClusterMode() || m.Sharded() {
		return slices.Compact(slices.Sorted(slices.Values(slices.Compact(slices.Clone(m.Slots[:])))))
	}
	return []uint32{core.PlainGroup}
}

func (r *Restores) askAll(ctx context.Context, req request) ([]staging.Status, error) {
	shards := r.shards()
	if shards[0] == 0 {
		return nil, errors.New("NOSTAGE some hash slots are not assigned")
	}
	all, errs := make([]staging.Status, len(shards)), make([]error, len(shards))
	shardrpc.Each(len(shards), func(i int) { all[i], errs[i] = r.ask(ctx, shards[i], req) })
	return all, cmp.Or(errs...)
}

// covers returns an error unless each slot belongs to exactly one of the shards.
func covers(all []staging.Status) error {
	var covered shardrpc.Coverage
	for _, st := range all {
		var slots fsm.SlotSet
		for _, r := range st.Slots {
			slots.Add(r[0], min(r[1], hashslot.Count-1))
		}
		covered.Add(&slots)
	}
	if !covered.Exact() {
		return errors.New(fsm.ErrStageMoved)
	}
	return nil
}
