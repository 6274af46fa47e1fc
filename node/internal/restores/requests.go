package restores

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/staging"
	"github.com/quorate/quorate/internal/wire"
	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/store"
)

// This file carries the steps of a backup restore (STAGE) from the client's node to a shard's
// primary, which commits them. Staging stores the new data on disk while clients still use the old
// data, and switching replaces the old data atomically. Merging serves non-atomic restores: it adds
// the backup's internal metadata, which is hidden from ordinary commands.

// request asks a primary to run a step, and then for the status of a restore.
type request struct {
	id   uint64
	step byte // Zero asks only for the status.
	data []byte
}

const (
	// stageStep begins, extends or aborts the staged data. The data is an fsm.StageMessage.
	stageStep = 's'
	// switchStep commits a restore if there is only one shard. With several, Commit runs a
	// cross-shard transaction instead. The data is a flag (verdict.trim) that tells the shard to
	// empty the streams of change captures, because the backup would not fit otherwise.
	switchStep = 'c'
	// mergeStep adds internal metadata to the live data. The data is for fsm.MergeHidden.
	mergeStep = 'm'
	// diskStep asks any replica whether it has the disk space for the staged data to grow to a
	// size, which replaces the ID. See checkDisks.
	diskStep = 'd'
)

// answer is the primary's response to a request. Refusal is the error reply for the client if the
// step was refused.
type answer struct {
	staging.Status
	Refusal string `json:"refusal,omitempty"`
}

const noSpace = "too little disk space to stage the data: free some, or run FLUSHALL and restore with --replace, which is not atomic"

// requestTimeout is longer than an operation waits for a key lock.
const requestTimeout = 8 * time.Second

// ask sends a request to a shard's primary. The text of an error is the reply for the client.
func (r *Restores) ask(ctx context.Context, shard uint32, req request) (staging.Status, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	var a answer
	b, err := r.leaders.SendToLeader(ctx, shard, core.SvcRestore, append(wire.AppendNumbers([]byte{req.step}, uint64(shard), req.id), req.data...))
	if err == nil {
		err = json.Unmarshal(b, &a)
	}
	if err != nil {
		err = fmt.Errorf("shard %d: %w", shard, err)
	}
	return a.Status, replyFor(a.Refusal, err)
}

// replyFor returns the client's error for the results of run.
func replyFor(refusal string, err error) error {
	if err != nil {
		return fmt.Errorf("TRYAGAIN %w", err)
	} else if refusal != "" {
		return errors.New(refusal)
	}
	return nil
}

// serve implements core.SvcRestore.
func (r *Restores) serve(_ context.Context, _ string, body []byte) ([]byte, error) {
	in := wire.Reader{Rest: body}
	step, shard, id := in.Byte(), in.Number(), in.Number()
	if step == diskStep {
		return r.serveDisk(uint32(shard), id), nil
	}
	g, err := r.leaders.LedGroup(uint32(shard))
	if err != nil {
		return nil, err
	}
	var a answer
	switch step {
	case stageStep:
		a.Refusal, err = run(g.Do, fsm.StageMessage(in.Rest).Op())
	case switchStep:
		a.Refusal, err = run(g.Do, fsm.SwitchStage(id, 1, in.Bool()))
	case mergeStep:
		a.Refusal, err = run(g.Do, fsm.MergeHidden(in.Rest))
	}
	switch {
	case errors.Is(err, store.ErrLoading):
		a.Refusal = core.ErrLoading
	case errors.Is(err, store.ErrNoSpace) && step == stageStep: // A retry would keep the disk full.
		a.Refusal = "ERR " + noSpace
	case err != nil:
		return nil, err
	}
	if a.Status, err = g.RestoreStatus(id); err != nil {
		return nil, err
	}
	if a.Phase.Committed() {
		a.Refusal = "" // The restore is committed, even if this step came too late.
	}
	if step == 0 {
		// Commit asks for the status first, to check that the staged data fits into memory.
		a.Capacity = r.capacity()
	}
	return json.Marshal(a)
}

// run runs an operation, and returns its error reply or "".
func run(do func(*fsm.Unit) error, op fsm.Op) (refusal string, err error) {
	u := fsm.Unit{Ops: []fsm.Op{op}, Reply: &resp.Writer{Proto: 2}}
	err = do(&u)
	if text, refused := bytes.CutPrefix(u.Reply.Buf, []byte("-")); refused {
		refusal = string(bytes.TrimSpace(text))
	}
	return refusal, err
}
