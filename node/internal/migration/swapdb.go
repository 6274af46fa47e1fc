package migration

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/node/datadir"
	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
	"github.com/quorate/quorate/transport/peer"
)

// This file implements SWAPDB for a plain-mode server with several shards. The node that receives
// the command blocks all shards (see forward/hold.go), so that no client sees a partial swap. If
// that node died halfway, the databases would stay mixed. The swap is therefore first recorded in
// the slot map (see slots/swap.go), which also stops slots from moving, and the control leader
// completes it if the node does not.
//
// Mapping database numbers in the slot map would avoid this, but would add a lookup to every
// command.

type swapRequest struct {
	Group uint32     `json:"group"`
	Swap  slots.Swap `json:"swap"`
}

const (
	swapWithin   = 10 * time.Second // Timeout of a swap, during which the client waits.
	swapOrphaned = time.Second      // Time after which the control leader takes over a swap.
)

// Swaps runs SWAPDB across shards, and completes swaps that other nodes have abandoned.
type Swaps struct {
	n       core.MapWriter
	leaders *core.Leaders

	// The swap in progress, and when it was first seen. The reconcile loop owns both fields.
	number  uint64
	since   time.Time
	running atomic.Bool
}

// NewSwaps returns the Swaps of a node.
func NewSwaps(n core.MapWriter, leaders *core.Leaders) Swaps {
	return Swaps{n: n, leaders: leaders}
}

// SwapDatabases swaps two databases in all shards.
func (s *Swaps) SwapDatabases(a, b int) error {
	ctx, cancel := context.WithTimeout(context.Background(), swapWithin)
	defer cancel()
	id := datadir.NewID()
	asked := func(m *slots.Map) bool { return m.Swap != nil && m.Swap.ID == id }
	if err := s.n.ProposeUntil(ctx, slots.Change{Swap: &slots.Swap{ID: id, A: a, B: b}}, asked); err != nil {
		return errors.Join(store.ErrUncertain, peer.Opaque(err)) // An earlier attempt may have succeeded.
	}
	if !core.PollFast(ctx, func() bool { return asked(s.n.Map()) }) {
		return store.ErrUncertain
	}
	if err := s.carryOutSwap(ctx, s.n.Map()); err != nil {
		s.n.Log.Warn("SWAPDB has not completed on all shards yet", "error", err)
		return store.ErrUncertain
	}
	return nil
}

// carryOutSwap applies the pending swap to all shards that have not applied it, and marks it as
// done in the map.
func (s *Swaps) carryOutSwap(ctx context.Context, m *slots.Map) error {
	ids := slices.DeleteFunc(m.GroupIDs(), func(id uint32) bool { return !slices.Contains(m.Slots[:], id) })
	errs := make([]error, len(ids))
	var wait sync.WaitGroup
	for i, id := range ids {
		wait.Go(func() { // Waited for below.
			errs[i] = s.leaders.CallLeader(ctx, id, core.SvcSwap, swapRequest{id, *m.Swap}, nil)
		})
	}
	wait.Wait()
	if err := errors.Join(errs...); err != nil {
		return err
	}
	return s.n.ProposeRetry(ctx, slots.Change{Swapped: m.Swap.Number})
}

// serveSwap implements core.SvcSwap. A late request is harmless: either the map no longer has the
// swap, or the shard has already applied it. A shard that was created after the swap has no record
// of it, but its leader's map is then new enough to show that the swap is over.
func (s *Swaps) serveSwap(ctx context.Context, _ string, req []byte) ([]byte, error) {
	var r swapRequest
	if err := json.Unmarshal(req, &r); err != nil {
		return nil, err
	}
	g, err := s.leaders.LedGroup(r.Group)
	if err != nil {
		return nil, err
	}
	hears, cancel := context.WithTimeout(ctx, core.RedirectWait)
	defer cancel()
	core.PollFast(hears, func() bool { return s.n.Map().Swap != nil && s.n.Map().Swap.Number >= r.Swap.Number })
	if now := s.n.Map().Swap; now == nil || now.Number != r.Swap.Number || now.Done {
		return nil, fmt.Errorf("databases %d and %d are no longer being swapped", r.Swap.A, r.Swap.B)
	}
	return nil, proposeAll(g, []fsm.Op{fsm.Swap(r.Swap.Number, r.Swap.A, r.Swap.B)})
}

// FinishSwap completes an abandoned swap if this node is the control leader. Only the reconcile
// loop calls it.
func (s *Swaps) FinishSwap(m *slots.Map) {
	if !m.Swaps() {
		return
	}
	if s.number != m.Swap.Number {
		s.number, s.since = m.Swap.Number, time.Now()
	}
	if c := s.n.Control(); c == nil || !c.Leading() || time.Since(s.since) < swapOrphaned || !s.running.CompareAndSwap(false, true) {
		return
	}
	// The goroutine exits within swapWithin.
	if !s.n.Spawn(func() {
		defer s.running.Store(false)
		ctx, cancel := context.WithTimeout(context.Background(), swapWithin)
		defer cancel()
		if err := s.carryOutSwap(ctx, m); err != nil {
			s.n.Log.Warn("SWAPDB has not completed on all shards yet", "error", err)
			return
		}
		s.n.Log.Info("completed a SWAPDB that another node had started", "a", m.Swap.A, "b", m.Swap.B)
	}) {
		s.running.Store(false)
	}
}

// AddLeaderServices adds the requests that this part answers as the leader of a shard.
func (s *Swaps) AddLeaderServices() {
	s.leaders.AddService(core.SvcSwap, s.serveSwap)
}
