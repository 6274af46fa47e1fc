package storage

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/deathwatch"
	"github.com/quorate/quorate/internal/headroom"
	"github.com/quorate/quorate/internal/simulated"
	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
)

// A replica that keeps running out of memory at one entry (package deathwatch) is halted: it does
// not start, and the node's other shards run. The halt ends in one of three ways:
//
//   - Another replica has applied the entry, and this one copies its snapshot.
//   - The memory limit rises, or the operator asks for a retry.
//   - The operator leaves the operation out (halt_decision.go).
//
// The alternative is a replica that runs Raft but applies nothing. It would keep the shard's
// majority, but could be elected, and its log would grow without a bound.

// haltPoll is the time between two requests of a halted replica to the others.
const haltPoll = 500 * time.Millisecond

// Halts manages the halted replicas of a node. It is safe for concurrent use.
type Halts struct {
	n        *core.Core
	replicas *core.Replicas
	repair   *Repair
	startup  *core.Loading

	mu      sync.Mutex          // Also guards the promise files, and the decisions in the poison files.
	waiting map[uint32]*waiting // The replicas that wait in Await.
}

// waiting is a replica that may not start.
type waiting struct {
	watch   *deathwatch.Watch
	members []raft.Server
	applied uint64   // An entry that some replica is proved to have applied.
	entry   raft.Log // The entry at which it is halted, if it is.

	deciding bool         // See Halts.Skip. Guarded by Halts.mu.
	needs    atomic.Int64 // The bytes of another replica's data, if they do not fit.
}

// NewHalts returns the Halts of a node.
func NewHalts(n *core.Core, replicas *core.Replicas, repair *Repair, startup *core.Loading) *Halts {
	return &Halts{n: n, replicas: replicas, repair: repair, startup: startup, waiting: map[uint32]*waiting{}}
}

// RegisterServices registers this part's handler on the peer port.
func (h *Halts) RegisterServices() { h.n.Mux.Handle(core.SvcHalted, h.serve) }

// ErrPaused means that a halted replica no longer waits, because the node is closing all replicas.
var ErrPaused = errors.New("no replica may open")

// Await waits until the replica with these files may start, and returns its watch. That is nil if
// the node is not a process of its own.
func (h *Halts) Await(group uint32, files *store.Files) (*deathwatch.Watch, error) {
	if h.n.Disk == nil || simulated.At(h.n.Options.Dir) != nil {
		return nil, nil
	}
	watch, err := deathwatch.Open(h.replicas.DirOf(group))
	if err != nil {
		return nil, err
	}
	w := &waiting{watch: watch}
	if h.release(group, w) {
		return watch, nil
	}
	if err := h.survey(group, w, files); err != nil {
		return nil, err
	}
	defer h.startup.Halt(group)()
	h.mu.Lock()
	h.waiting[group] = w
	h.mu.Unlock()
	if halt, halted := watch.Halted(); halted {
		h.n.Log.Error("a shard is halted on this node, which has repeatedly died at one log entry: "+
			"raise the memory limit, or send HALTED SHOW for the other remedies",
			"group", group, "entry", halt.Index, "commands", w.culprit(halt), "memory-limit", halt.Limit, "seen-near-limit", halt.NearLimit)
	}
	ctx, cancel := h.n.StopContext()
	defer cancel()
	for nextCopy := time.Now(); !h.release(group, w); {
		if h.retryWithMoreMemory(group, w); !time.Now().Before(nextCopy) {
			if err := h.copySnapshot(ctx, group, w, files); err != nil && ctx.Err() == nil {
				h.n.Log.Warn("cannot copy a snapshot for a halted shard yet", "group", group, "error", err)
				nextCopy = time.Now().Add(20 * haltPoll)
			}
		}
		if !h.n.Sleep(ctx, haltPoll) {
			return nil, core.ErrStopping
		} else if h.yields(group, w) {
			return nil, ErrPaused
		}
	}
	return watch, nil
}

// yields reports whether a replica must give way to a change of the node's identity, and then removes
// it from the waiting ones.
func (h *Halts) yields(group uint32, w *waiting) bool {
	if !h.replicas.Paused() || !h.replicas.IsBusy(group) || h.n.Groups()[group] != nil {
		return false
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if !w.deciding {
		delete(h.waiting, group)
	}
	return !w.deciding
}

// survey completes w from the replica's files.
func (h *Halts) survey(group uint32, w *waiting, files *store.Files) (err error) {
	if w.members, w.applied, err = files.Survey(); err != nil {
		return err
	}
	w.applied = max(w.applied, w.watch.Applied())
	halt, halted := w.watch.Halted()
	if !halted {
		return nil
	}
	if err := files.Log.GetLog(halt.Index, &w.entry); errors.Is(err, raft.ErrLogNotFound) {
		w.watch.Release() // The log was repaired or discarded.
	} else if err != nil {
		return err
	}
	skip, err := h.repair.LoadPoison(group)
	w.entry.Data = fsm.Amend(skip, halt.Index, fsm.Effective(w.entry.Data, w.entry.Term))
	return err
}

// release reports whether a replica may start, and then removes it from the waiting ones.
func (h *Halts) release(group uint32, w *waiting) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if _, halted := w.watch.Halted(); halted || w.deciding || h.promised(group) {
		return false
	}
	delete(h.waiting, group)
	return true
}

// retryWithMoreMemory ends a halt if the process has more memory now.
func (h *Halts) retryWithMoreMemory(group uint32, w *waiting) {
	halt, halted := w.watch.Halted()
	if limit, _ := headroom.Limit(); halted && limit > halt.Limit {
		h.n.Log.Warn("the memory limit has risen: trying the entry of a halted shard again", "group", group)
		w.watch.Release()
	}
}

// copySnapshot ends a halt if another replica has applied the entry.
func (h *Halts) copySnapshot(ctx context.Context, group uint32, w *waiting, files *store.Files) error {
	halt, halted := w.watch.Halted()
	if !halted {
		return nil
	}
	for _, id := range h.others(group, w) {
		r, err := h.ask(ctx, id, haltRequest{Group: group, Index: halt.Index, Term: w.entry.Term})
		at := h.n.Map().Nodes[id]
		if err != nil || at == nil || r.Snapshot == nil {
			continue
		} else if !h.fits(group, w, r.Bytes) {
			break
		}
		h.n.Log.Warn("another replica has applied the entry of a halted shard: copying its snapshot", "group", group, "node", at.Addr())
		if err := files.Fetch(ctx, core.SnapshotSource{From: h.n, At: at, Group: group}, r.Snapshot, h.n.Log); err != nil {
			return err
		}
		w.watch.Release()
		break
	}
	return nil
}

// fits reports whether the process can load that much data. Otherwise, it would die at every start,
// together with its other shards. Those load their data first.
func (h *Halts) fits(group uint32, w *waiting, bytes int64) bool {
	if h.startup.Loading() {
		return false
	}
	if bytes += bytes / 8; headroom.Fits(bytes) {
		return true
	}
	if w.needs.Swap(bytes) == 0 {
		h.n.Log.Error("a shard stays halted, because its data does not fit on this node: raise the memory limit", "group", group, "bytes", bytes)
	}
	return false
}

// others returns the other nodes that may have a replica of a shard.
func (h *Halts) others(group uint32, w *waiting) (ids []string) {
	if !h.n.Clustered() {
		return nil
	}
	if mg := h.n.Map().Groups[group]; mg != nil {
		ids = slices.Clone(mg.Members)
	}
	for _, m := range w.members {
		ids = append(ids, slots.NodeOf(string(m.ID)))
	}
	slices.Sort(ids)
	return slices.DeleteFunc(slices.Compact(ids), func(id string) bool { return id == h.n.ID() })
}

// haltRequest asks about the entry at which a replica is halted.
type haltRequest struct {
	Group uint32 `json:"group"`
	Index uint64 `json:"index"`
	// Term, if it is not zero, is that of the entry, and asks for a snapshot that includes it.
	Term uint64 `json:"term,omitempty"`
	// Promise asks the receiver not to apply the entry until the sender has decided.
	Promise bool `json:"promise,omitempty"`
}

type haltReply struct {
	Snapshot *raft.SnapshotMeta `json:"snapshot,omitempty"` // It includes the entry.
	Bytes    int64              `json:"bytes,omitempty"`    // The memory that its data takes.
	Applied  bool               `json:"applied,omitempty"`  // The promise is refused for this reason.
	Deciding bool               `json:"deciding,omitempty"` // The node is collecting promises.
	LeftOut  []fsm.Poison       `json:"left-out,omitempty"` // The decisions that it knows.
}

func (h *Halts) ask(ctx context.Context, id string, req haltRequest) (r haltReply, err error) {
	at := h.n.Map().Nodes[id]
	if at == nil {
		return r, core.ErrUnknownNode
	}
	ctx, cancel := context.WithTimeout(ctx, promiseTimeout)
	defer cancel()
	err = h.n.Call(ctx, id, at.PeerAddr(), core.SvcHalted, req, &r)
	return r, err
}

// serve implements core.SvcHalted.
func (h *Halts) serve(ctx context.Context, from string, body []byte) ([]byte, error) {
	var req haltRequest
	var r haltReply
	err := json.Unmarshal(body, &req)
	switch {
	case err != nil:
	case req.Promise:
		r.Applied, err = h.promise(ctx, from, req)
	case req.Term != 0:
		r, err = h.snapshotWith(req)
	}
	if err != nil {
		return nil, err
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	skip, err := h.repair.LoadPoison(req.Group)
	if err != nil {
		return nil, err
	}
	r.LeftOut, r.Deciding = fsm.LeftOut(skip), h.waiting[req.Group] != nil && h.waiting[req.Group].deciding
	return json.Marshal(r)
}

// snapshotWith offers a snapshot that includes an entry. If there is none yet, it takes the next step
// towards one.
func (h *Halts) snapshotWith(req haltRequest) (r haltReply, err error) {
	g := h.replicas.Usable()[req.Group]
	if g == nil {
		return r, nil
	}
	meta, err := g.NewestSnapshot()
	switch {
	case err != nil:
	case meta != nil && meta.Index >= req.Index:
		used := g.Eviction.UsedMemory()
		r.Snapshot, r.Bytes = meta, max(meta.Size, used)
		// If keys have been deleted since, a new snapshot may fit where this one does not.
		if meta.Size > used+used/8+headroom.Asking && meta.Index < g.Comparison.AppliedHere() {
			_ = g.Snapshots.SaveInBackground()
		}
	case g.Comparison.AppliedHere() >= req.Index:
		_ = g.Snapshots.SaveInBackground() // It fails if a snapshot has already begun.
	default:
		g.LearnCommitted(req.Index, req.Term)
	}
	return r, err
}

// culprit returns the names of the commands that were running when the process died.
func (w *waiting) culprit(halt deathwatch.Halt) string {
	for o := range fsm.LoggedOps(w.entry.Data) {
		if o.Number == halt.Operation {
			return o.Text(0)
		}
	}
	return "none"
}

// Halted describes a replica that does not start.
type Halted struct {
	Shard uint32
	// Halt is zero if the replica only waits for the outcome of a decision.
	deathwatch.Halt
	Entry    []byte // The text of the entry. It must not be modified.
	Needs    int64  // If not zero, another replica has applied the entry, and its data takes that many bytes.
	Applied  bool   // This replica had applied the entry before it halted.
	Promised bool   // It waits for the outcome of another node's call of Skip.
}

// List returns the replicas that do not start on this node, in the order of their shards.
func (h *Halts) List() (all []Halted) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, group := range slices.Sorted(maps.Keys(h.waiting)) {
		one := Halted{Shard: group, Promised: h.promised(group)}
		if w, halt, err := h.halted(group); err == nil {
			one.Halt, one.Entry, one.Needs, one.Applied = halt, w.entry.Data, w.needs.Load(), w.applied >= halt.Index
		} else if !one.Promised {
			continue
		}
		all = append(all, one)
	}
	return all
}

// halted returns the halted replica of a shard. The caller holds mu.
func (h *Halts) halted(group uint32) (*waiting, deathwatch.Halt, error) {
	if w := h.waiting[group]; w != nil {
		if halt, halted := w.watch.Halted(); halted {
			return w, halt, nil
		}
	}
	return nil, deathwatch.Halt{}, fmt.Errorf("shard %d is not halted on this node", group)
}

// Retry makes a halted replica try its entry again.
func (h *Halts) Retry(group uint32) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	w, _, err := h.halted(group)
	if err == nil {
		w.watch.Release()
	}
	return err
}
