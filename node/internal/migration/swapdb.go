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
)

// SWAPDB on a server in plain mode with several groups. The node that got the command holds all groups (forward/hold.go), so that no
// client sees databases of which a part is exchanged. But it may die in the middle, and a database that is half another one would be the
// worst that could come of that. So the slot map has the wish first (slots/swap.go), which keeps slots where they are, and the
// control group's leader has it carried out if the node doesn't.
//
// Databases with another number inside than outside, in the slot map, were turned down: every command would have to look.

type swapRequest struct {
	Group uint32     `json:"group"`
	Swap  slots.Swap `json:"swap"`
}

const (
	swapWithin   = 10 * time.Second // whoever has asked waits
	swapOrphaned = time.Second      // after which a swap counts as given up by its node
)

// Swaps carries out what others have begun.
type Swaps struct {
	n       core.MapWriter
	leaders *core.Leaders

	number  uint64    // of the swap that this node has seen under way; the reconcile loop's own
	since   time.Time // likewise
	running atomic.Bool
}

// NewSwaps returns the swaps of a node.
func NewSwaps(n core.MapWriter, leaders *core.Leaders) Swaps {
	return Swaps{n: n, leaders: leaders}
}

// SwapDatabases exchanges two databases at all groups.
func (s *Swaps) SwapDatabases(a, b int) error {
	ctx, cancel := context.WithTimeout(context.Background(), swapWithin)
	defer cancel()
	id := datadir.NewID()
	asked := func(m *slots.Map) bool { return m.Swap != nil && m.Swap.ID == id }
	if err := s.n.ProposeUntil(ctx, slots.Change{Swap: &slots.Swap{ID: id, A: a, B: b}}, asked); err != nil {
		return errors.Join(store.ErrUncertain, err)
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

// carryOutSwap has all groups exchange the databases, as far as they haven't, and the map say so.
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

// serveSwap implements svcSwap. A request that is late finds a map without the swap, or a group that has it behind it: one that is newer
// than the swap isn't in an older map.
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

// FinishSwap carries out a swap whose node doesn't, if this one leads the control group. The reconcile loop calls it.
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
	// Owned by Node. Ends within swapWithin; Close waits.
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
