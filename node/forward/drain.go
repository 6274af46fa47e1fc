package forward

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/retry"
)

// A node that stops must leave no outcome unknown at the nodes that forward to it. They may have no
// replica, or no majority without it, and could then not settle their attempts (settle.go). It therefore
// asks each of them to send nothing more. A sender confirms that once it has all its answers, including
// the chunks of large replies. The node then ends their blocked commands, and reports that.
//
// Nor may it leave an outcome unknown at a primary whose majority it takes away, as when all nodes stop.
// It therefore tells the other connected nodes too. Such a primary proposes nothing more, and confirms
// once its entries are committed (store/absent.go).
//
// The alternative was for the node to refuse batches until none is running. But their senders retry at
// once, so that some request is always in transit when the connections close.

// svcLeaving announces that the caller is about to stop: nothing -> nothing.
const svcLeaving byte = 43

// Drain has limits, because another node may hang.
const (
	drainTimeout  = 5 * time.Second
	commitTimeout = 2 * time.Second // For a node that has forwarded nothing.
)

// destination is this node's record of another one to which it forwards batches.
type destination struct {
	calls    atomic.Int32
	leavesBy atomic.Pointer[time.Time] // It expires in case the node's exit goes unnoticed.
}

// destination returns the record of a node. Lost deletes it.
func (fw *Forwarder) destination(node string) *destination {
	d, ok := fw.destinations.Load(node)
	if !ok {
		d, _ = fw.destinations.LoadOrStore(node, &destination{})
	}
	return d.(*destination)
}

// leaving reports whether the node is about to stop. Count a call before checking this.
func (d *destination) leaving() bool {
	by := d.leavesBy.Load()
	return by != nil && time.Now().Before(*by)
}

// Leaves reports whether a node is about to stop.
func (fw *Forwarder) Leaves(node string) bool {
	d, ok := fw.destinations.Load(node)
	return ok && d.(*destination).leaving()
}

// serveLeaving implements svcLeaving.
func (fw *Forwarder) serveLeaving(ctx context.Context, from string, _ []byte) ([]byte, error) {
	d := fw.destination(from)
	d.leavesBy.Store(new(time.Now().Add(2 * drainTimeout)))
	for d.calls.Load() > 0 && retry.SleepOrStop(ctx, fw.n.Stopping(), retryAfter) {
	}
	for f := range fw.all() {
		for g := f.replica(); g != nil && g.NeedsLeavers() && retry.SleepOrStop(ctx, fw.n.Stopping(), retryAfter); {
		}
	}
	return nil, nil
}

// Drain returns once other nodes need this one for no outcome. Call it just before the node closes.
func (fw *Forwarder) Drain() {
	if !fw.n.Several() {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), drainTimeout)
	defer cancel()
	fw.draining.Store(true) // Release 0.8.0 does not know svcLeaving.
	var calls sync.WaitGroup
	for _, to := range fw.n.Map().Nodes {
		limit := commitTimeout
		if _, sender := fw.replies.byNode.Load(to.ID); sender {
			limit = drainTimeout
		} else if to.ID == fw.n.ID() || !fw.n.Mux().Up(to.ID) {
			continue
		}
		calls.Go(func() { // Bounded by limit and awaited below.
			ctx, cancel := context.WithTimeout(ctx, limit)
			defer cancel()
			_, _ = fw.n.Mux().Call(ctx, to.ID, to.PeerAddr(), svcLeaving, nil) // The node stops anyway.
		})
	}
	calls.Wait()
	for f := range fw.all() {
		for f.serving.endAllWaits() && retry.Sleep(ctx, retryAfter) {
		}
	}
}

// endAllWaits ends the blocked commands, so that their nodes send them again. It returns true while any
// result has yet to be reported.
func (s *serving) endAllWaits() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, w := range s.waits {
		w.End(fsm.Deposed)
	}
	return len(s.waits) > 0
}
