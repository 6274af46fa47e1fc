package node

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

// swaps carries out what others have begun.
type swaps struct {
	n       mapWriter
	leaders *leaders

	number  uint64    // of the swap that this node has seen under way; the reconcile loop's own
	since   time.Time // likewise
	running atomic.Bool
}

// newSwaps returns the swaps of a node.
func newSwaps(n mapWriter, leaders *leaders) swaps {
	return swaps{n: n, leaders: leaders}
}

// swapDatabases exchanges two databases at all groups.
func (s *swaps) swapDatabases(a, b int) error {
	ctx, cancel := context.WithTimeout(context.Background(), swapWithin)
	defer cancel()
	id := datadir.NewID()
	asked := func(m *slots.Map) bool { return m.Swap != nil && m.Swap.ID == id }
	if err := s.n.insistOn(ctx, slots.Change{Swap: &slots.Swap{ID: id, A: a, B: b}}, asked); err != nil {
		return errors.Join(store.ErrUncertain, err)
	}
	if !soon(ctx, func() bool { return asked(s.n.Map()) }) {
		return store.ErrUncertain
	}
	if err := s.carryOutSwap(ctx, s.n.Map()); err != nil {
		s.n.log.Warn("SWAPDB has not completed on all shards yet", "error", err)
		return store.ErrUncertain
	}
	return nil
}

// carryOutSwap has all groups exchange the databases, as far as they haven't, and the map say so.
func (s *swaps) carryOutSwap(ctx context.Context, m *slots.Map) error {
	ids := slices.DeleteFunc(m.GroupIDs(), func(id uint32) bool { return !slices.Contains(m.Slots[:], id) })
	errs := make([]error, len(ids))
	var wait sync.WaitGroup
	for i, id := range ids {
		wait.Go(func() { // Waited for below.
			errs[i] = s.leaders.askLeader(ctx, id, svcSwap, swapRequest{id, *m.Swap}, nil)
		})
	}
	wait.Wait()
	if err := errors.Join(errs...); err != nil {
		return err
	}
	return s.n.insist(ctx, slots.Change{Swapped: m.Swap.Number})
}

// serveSwap implements svcSwap. A request that is late finds a map without the swap, or a group that has it behind it: one that is newer
// than the swap isn't in an older map.
func (s *swaps) serveSwap(ctx context.Context, _ string, req []byte) ([]byte, error) {
	var r swapRequest
	if err := json.Unmarshal(req, &r); err != nil {
		return nil, err
	}
	g, err := s.leaders.ledGroup(r.Group)
	if err != nil {
		return nil, err
	}
	hears, cancel := context.WithTimeout(ctx, redirectWait)
	defer cancel()
	soon(hears, func() bool { return s.n.Map().Swap != nil && s.n.Map().Swap.Number >= r.Swap.Number })
	if now := s.n.Map().Swap; now == nil || now.Number != r.Swap.Number || now.Done {
		return nil, fmt.Errorf("databases %d and %d are no longer being swapped", r.Swap.A, r.Swap.B)
	}
	return nil, proposeAll(g, []fsm.Op{fsm.Swap(r.Swap.Number, r.Swap.A, r.Swap.B)})
}

// finishSwap carries out a swap whose node doesn't, if this one leads the control group. The reconcile loop calls it.
func (s *swaps) finishSwap(m *slots.Map) {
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
	if !s.n.spawn(func() {
		defer s.running.Store(false)
		ctx, cancel := context.WithTimeout(context.Background(), swapWithin)
		defer cancel()
		if err := s.carryOutSwap(ctx, m); err != nil {
			s.n.log.Warn("SWAPDB has not completed on all shards yet", "error", err)
			return
		}
		s.n.log.Info("completed a SWAPDB that another node had started", "a", m.Swap.A, "b", m.Swap.B)
	}) {
		s.running.Store(false)
	}
}

// addLeaderServices adds the requests that this part answers as the leader of a shard.
func (s *swaps) addLeaderServices() {
	s.leaders.addService(svcSwap, s.serveSwap)
}
