package core

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots"
)

// ErrNotAway says that a new node has to wait for its place. Other nodes get it as text.
var ErrNotAway = errors.New("hasn't been away for long enough to be taken for lost")

// mayJoin looks for the members whose place a new node would take, before the leader of the control group
// proposes the change: see slots/address.go. One that is found anywhere lives, and has only moved or can't be reached
// from here.
func (w MapWriter) mayJoin(ctx context.Context, change []byte) error {
	var ch slots.Change
	m := w.Map()
	if json.Unmarshal(change, &ch) != nil || ch.Join == nil || !max(ch.Version, m.Level).Has(rules.NodeAddresses) {
		return nil // the state machine says what is wrong, if anything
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

// lives reports whether this node or one that answers it is connected with a member.
func (w MapWriter) lives(ctx context.Context, m *slots.Map, old *slots.Node) bool {
	if old.ID == w.ID() || w.Mux.Up(old.ID) {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, 500*time.Millisecond)
	defer cancel()
	var found atomic.Bool
	var wg sync.WaitGroup
	for id, node := range m.Nodes {
		if id == w.ID() {
			continue
		}
		// Ends with the answer, for which there is a limit; waited for below.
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
