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

// svcSwap has the group's leader exchange databases: swapRequest as JSON -> nothing.
const svcSwap byte = 195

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
	number  uint64    // of the swap that this node has seen under way; the reconcile loop's own
	since   time.Time // likewise
	running atomic.Bool
}

// swapDatabases exchanges two databases at all groups.
func (n *Node) swapDatabases(a, b int) error {
	ctx, cancel := context.WithTimeout(context.Background(), swapWithin)
	defer cancel()
	id := datadir.NewID()
	asked := func(m *slots.Map) bool { return m.Swap != nil && m.Swap.ID == id }
	if err := n.insistOn(ctx, slots.Change{Swap: &slots.Swap{ID: id, A: a, B: b}}, asked); err != nil {
		return errors.Join(store.ErrUncertain, err)
	}
	if !soon(ctx, func() bool { return asked(n.Map()) }) {
		return store.ErrUncertain
	}
	if err := n.carryOutSwap(ctx, n.Map()); err != nil {
		n.log.Warn("SWAPDB has not completed on all shards yet", "error", err)
		return store.ErrUncertain
	}
	return nil
}

// carryOutSwap has all groups exchange the databases, as far as they haven't, and the map say so.
func (n *Node) carryOutSwap(ctx context.Context, m *slots.Map) error {
	ids := slices.DeleteFunc(m.GroupIDs(), func(id uint32) bool { return !slices.Contains(m.Slots[:], id) })
	errs := make([]error, len(ids))
	var wait sync.WaitGroup
	for i, id := range ids {
		wait.Go(func() { // Waited for below.
			errs[i] = n.leaders.askLeader(ctx, id, svcSwap, swapRequest{id, *m.Swap}, nil)
		})
	}
	wait.Wait()
	if err := errors.Join(errs...); err != nil {
		return err
	}
	return n.insist(ctx, slots.Change{Swapped: m.Swap.Number})
}

// serveSwap implements svcSwap. A request that is late finds a map without the swap, or a group that has it behind it: one that is newer
// than the swap isn't in an older map.
func (n *Node) serveSwap(ctx context.Context, _ string, req []byte) ([]byte, error) {
	var r swapRequest
	if err := json.Unmarshal(req, &r); err != nil {
		return nil, err
	}
	g, err := n.leaders.ledGroup(r.Group)
	if err != nil {
		return nil, err
	}
	hears, cancel := context.WithTimeout(ctx, redirectWait)
	defer cancel()
	soon(hears, func() bool { return n.Map().Swap != nil && n.Map().Swap.Number >= r.Swap.Number })
	if s := n.Map().Swap; s == nil || s.Number != r.Swap.Number || s.Done {
		return nil, fmt.Errorf("databases %d and %d are no longer being swapped", r.Swap.A, r.Swap.B)
	}
	return nil, proposeAll(g, []fsm.Op{fsm.Swap(r.Swap.Number, r.Swap.A, r.Swap.B)})
}

// finishSwap carries out a swap whose node doesn't, if this one leads the control group. The reconcile loop calls it.
func (n *Node) finishSwap(m *slots.Map) {
	s := &n.swaps
	if !m.Swaps() {
		return
	}
	if s.number != m.Swap.Number {
		s.number, s.since = m.Swap.Number, time.Now()
	}
	if c := n.Control(); c == nil || !c.Leading() || time.Since(s.since) < swapOrphaned || !s.running.CompareAndSwap(false, true) {
		return
	}
	// Owned by Node. Ends within swapWithin; Close waits.
	if !n.spawn(func() {
		defer s.running.Store(false)
		ctx, cancel := context.WithTimeout(context.Background(), swapWithin)
		defer cancel()
		if err := n.carryOutSwap(ctx, m); err != nil {
			n.log.Warn("SWAPDB has not completed on all shards yet", "error", err)
			return
		}
		n.log.Info("completed a SWAPDB that another node had started", "a", m.Swap.A, "b", m.Swap.B)
	}) {
		s.running.Store(false)
	}
}
