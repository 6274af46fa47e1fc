package core

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/nodeerr"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots"
)

// A new node that joins with the name or address of a member replaces that member, as after the
// loss of a disk. This file keeps it from replacing one that is still running. The check needs the
// network, so it runs on the leader of the control group (the Raft group that stores the cluster's
// membership), and not in that group's state machine.

// ErrNotAway means that a new node must wait before it replaces a member.
var ErrNotAway = nodeerr.ErrNotAway

// mayJoin checks the members that a joining node would replace, before the control leader proposes
// the join (see slots/address.go). A member that any node can reach is alive: it has only moved, or
// is unreachable from here.
//
// The join is refused if a live member has the same peer address, or is marked as failed and would
// therefore be replaced. It must wait if a member is unreachable but not yet marked as failed. A
// live member that only shares the hostname and port is no obstacle, and is not replaced.
func (w MapWriter) mayJoin(ctx context.Context, change []byte) error {
	var ch slots.Change
	m := w.Map()
	if json.Unmarshal(change, &ch) != nil || ch.Join == nil || !max(ch.Version, m.Level).Has(rules.NodeAddresses) {
		return nil // The state machine rejects invalid changes.
	}
	for _, old := range m.Claims(ch.Join) {
		lives := w.lives(ctx, m, old.Node)
		switch {
		case lives && (old.Address || old.Failed):
			return fmt.Errorf("node %s is alive and has the address %s: give the new node another address, or wait until that node has reported its new one",
				old.ID, old.PeerAddr())
		case !lives && !old.Failed:
			return fmt.Errorf("node %s, which had the same name or address, %w", old.ID, ErrNotAway)
		}
	}
	return nil
}

// lives reports whether this node, or any node that responds, is connected to the member.
func (w MapWriter) lives(ctx context.Context, m *slots.Map, old *slots.Node) bool {
	if old.ID == w.ID() || w.Mux.Up(old.ID) {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, 500*time.Millisecond+w.Mux.Distance())
	defer cancel()
	var found atomic.Bool
	var wg sync.WaitGroup
	for id, node := range m.Nodes {
		if id == w.ID() {
			continue
		}
		// Bounded by the timeout and awaited below.
		wg.Go(func() {
			var h Hello
			if w.Call(ctx, id, node.PeerAddr(), SvcHello, struct{}{}, &h) == nil && (id == old.ID || slices.Contains(h.Up, old.ID)) {
				found.Store(true)
			}
		})
	}
	wg.Wait()
	return found.Load()
}
