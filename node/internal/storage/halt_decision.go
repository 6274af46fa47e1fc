package storage

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/descriptors"
	"github.com/quorate/quorate/node/datadir"
	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/store"
	"github.com/quorate/quorate/store/checksum"
)

// This file leaves an operation out of the entry at which a shard is halted. Either all replicas do
// so or none, by a two-phase commit that the operator's node coordinates:
//
//  1. Every other replica promises, in a file, not to start until it knows the outcome. It stops if
//     it is running, and then confirms that it has not applied the entry.
//  2. The coordinator decides by adding the operation to its own poison file.
//  3. The others ask it for the outcome. If it has not decided and is no longer trying, the attempt
//     has failed.
//
// The control group could record the decision instead, but a single node has none, and the promises
// would still be needed.

// promiseTimeout limits a request, in which a replica may have to stop.
const promiseTimeout = 10 * time.Second

// promise is the content of datadir.PromiseFile.
type promise struct {
	To string `json:"to"` // The coordinator's node ID.
}

var errUndecided = errors.New("another attempt to leave out an operation of this shard is in progress")

func (h *Halts) promiseFile(group uint32) string {
	return filepath.Join(h.replicas.DirOf(group), datadir.PromiseFile)
}

// promised reports whether a shard's replica may be bound by a promise.
func (h *Halts) promised(group uint32) bool {
	_, err := os.Stat(h.promiseFile(group))
	return !errors.Is(err, fs.ErrNotExist)
}

// Skip leaves an operation out of the entry at which a shard is halted, on all replicas.
func (h *Halts) Skip(ctx context.Context, group uint32, index uint64, operation int) error {
	w, decision, err := h.beginDeciding(group, index, operation)
	if err != nil {
		return err
	}
	err = h.collectPromises(ctx, group, index, w)
	h.mu.Lock()
	defer h.mu.Unlock()
	if w.deciding = false; err != nil {
		return err
	}
	return h.adopt(group, []fsm.Poison{decision})
}

// beginDeciding keeps the local replica from starting, and returns the proposed decision.
func (h *Halts) beginDeciding(group uint32, index uint64, operation int) (w *waiting, decision fsm.Poison, err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	w, halt, err := h.halted(group)
	switch {
	case err != nil:
	case halt.Index != index:
		err = fmt.Errorf("shard %d is halted at entry %d", group, halt.Index)
	case w.deciding || h.promised(group):
		err = errUndecided
	case w.applied >= index:
		err = errApplied
	default:
		decision, err = fsm.LeaveOut(index, w.entry.Data, operation)
		w.deciding = err == nil
	}
	return w, decision, err
}

var errApplied = errors.New("a replica has applied the entry, so clients may have seen its effect; " +
	"if no replica can apply it again, give one node more memory or send HALTED RETRY")

func (h *Halts) collectPromises(ctx context.Context, group uint32, index uint64, w *waiting) error {
	known, err := h.repair.LoadPoison(group)
	if err != nil {
		return err
	}
	for _, id := range h.others(group, w) {
		r, err := h.ask(ctx, id, haltRequest{Group: group, Index: index, Promise: true})
		switch {
		case err != nil:
			if at := h.n.Map().Nodes[id]; at != nil {
				id = at.Addr()
			}
			return fmt.Errorf("node %s has not confirmed that it will not apply the entry: %w", id, err)
		case r.Applied:
			return errApplied
		case slices.ContainsFunc(r.LeftOut, func(p fsm.Poison) bool { return p.Index == index && !slices.Contains(known, p) }):
			return errUndecided
		}
	}
	return nil
}

// promise binds the local replica to the coordinator's decision, and reports whether the entry has
// been applied.
func (h *Halts) promise(ctx context.Context, coordinator string, req haltRequest) (applied bool, err error) {
	if g := h.replicas.Usable()[req.Group]; g != nil && g.Comparison.AppliedHere() >= req.Index {
		return true, nil
	} else if !h.n.Identity().Groups[req.Group] {
		return false, nil // A later replica gets the entry from one that knows the outcome.
	}
	if err := h.writePromise(req.Group, coordinator); err != nil {
		return false, err
	}
	for stopping := (*store.Group)(nil); ; {
		h.mu.Lock()
		w, bound := h.waiting[req.Group], h.promised(req.Group)
		h.mu.Unlock()
		switch g := h.replicas.Usable()[req.Group]; {
		case !bound:
			return false, errors.New("the attempt has ended")
		case w != nil:
			return w.applied >= req.Index, nil
		case req.Group == core.PlainGroup && h.n.WitnessReplica() != nil && !h.replicas.IsBusy(req.Group):
			return false, nil
		case g != nil && g != stopping:
			stopping = g
			h.n.Spawn(func() { // Exits when the promise has ended.
				if err := h.replicas.Reopen(g); err != nil {
					h.n.Options.Fatal(fmt.Errorf("reopen shard %d: %w", req.Group, err))
				}
			})
		}
		if !h.n.Sleep(ctx, haltPoll/50) {
			return false, errors.New("its replica is busy")
		}
	}
}

func (h *Halts) writePromise(group uint32, coordinator string) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	// Even the same coordinator must wait, because the outcome of its last attempt may be on its way.
	if w := h.waiting[group]; w != nil && w.deciding || h.promised(group) {
		return errUndecided
	}
	text, err := json.Marshal(promise{coordinator})
	if err == nil {
		err = datadir.WriteFile(h.promiseFile(group), checksum.AddJSON(text))
	}
	h.n.Spawn(func() { h.awaitOutcome(group) }) // A write that has failed may have created the file too.
	return err
}

// ResumePromises waits for the outcomes that this node did not know when it last stopped.
func (h *Halts) ResumePromises() {
	for group := range h.n.Identity().Groups {
		if h.promised(group) {
			h.n.Spawn(func() { h.awaitOutcome(group) })
		}
	}
}

// awaitOutcome ends a promise once its coordinator has decided or given up. It also returns when the
// node stops.
func (h *Halts) awaitOutcome(group uint32) {
	const pollsPerWarning = 60
	ctx, cancel := h.n.StopContext()
	defer cancel()
	for polls := 1; h.n.Sleep(ctx, haltPoll); polls++ {
		err := h.settle(ctx, group)
		if err == nil {
			return
		} else if polls%pollsPerWarning == 0 {
			h.n.Log.Warn("a replica waits for the outcome of HALTED SKIP", "group", group, "reason", err)
		}
	}
}

// settle is one attempt of awaitOutcome.
func (h *Halts) settle(ctx context.Context, group uint32) error {
	var p promise
	text, err := descriptors.ReadFile(h.promiseFile(group))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	if _, err := checksum.DecodeJSON(text, &p); err != nil {
		return err
	}
	r, err := h.ask(ctx, p.To, haltRequest{Group: group})
	if err != nil {
		return fmt.Errorf("ask node %s: %w", p.To, err)
	} else if r.Deciding {
		return errUndecided
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if err := h.adopt(group, r.LeftOut); err != nil {
		return err
	}
	return os.Remove(h.promiseFile(group)) // If it reappears after a crash, the outcome is the same.
}

// adopt records the decisions that this node does not know yet, and ends the halt that they concern.
// The caller holds mu.
func (h *Halts) adopt(group uint32, decisions []fsm.Poison) error {
	known, err := h.repair.LoadPoison(group)
	if err != nil {
		return err
	}
	for _, p := range decisions {
		if slices.Contains(known, p) {
			continue
		}
		// The halt ends first, because it names an operation by its number in the old text.
		if w, halt, err := h.halted(group); err == nil && halt.Index == p.Index {
			w.watch.Release()
		}
		if err := h.repair.leaveOut(group, p); err != nil {
			return err
		}
		h.n.Log.Warn("an operator has left an operation out of a log entry", "group", group, "entry", p.Index, "operation", p.Operation)
		known = append(known, p)
	}
	if w := h.n.WitnessReplica(); w != nil && group == core.PlainGroup {
		w.SetLeftOut(fsm.LeftOut(known))
	}
	return nil
}
