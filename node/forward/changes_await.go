package forward

import (
	"context"
	"time"
)

// With CLIENT TRACKING, clients cache values, and get an invalidation when a key changes. A shard's
// primary streams the changed keys as numbered notices to its subscribers, the nodes that have such
// clients (changes.go). This file waits for their acknowledgements.
//
// A write is answered only after its invalidations are queued for the tracking clients of all
// nodes. Otherwise the writer could tell such a client to read the key, and the client would use
// its cache. A node that does not acknowledge in time is dropped instead (Delivery.Drop).

// SvcDelivered is a peer service that returns once the called node's own messages have been
// delivered: nothing -> nothing. A subscriber may have to pass invalidations on to a third node
// (CLIENT TRACKING REDIRECT). Its response to the notices then asks the primary to make this call,
// and they count as acknowledged only when it returns.
const SvcDelivered byte = 138

// Delivery carries this node's messages to the clients of other nodes.
type Delivery interface {
	// Ordered reports whether the cluster's feature level lets replies wait for deliveries.
	Ordered() bool
	// Await waits until the messages sent so far are delivered. Pending reports whether it would wait.
	Await()
	Pending() bool
	// Drop stops waiting for a node, whose clients are then disconnected. Reaches is false for it
	// until it answers again.
	Drop(node string)
	Reaches(node string) bool
}

// invalidationLimit is how long a reply waits for a node to acknowledge invalidations.
const invalidationLimit = 2 * time.Second

// AwaitDelivery waits until the messages, keyspace events and invalidations that this node has caused
// are queued at the clients of all nodes that can be reached.
func (fw *Forwarder) AwaitDelivery() {
	d := fw.opt.Delivery
	if d == nil {
		return
	}
	for f := range fw.all() {
		for node, h := range f.subscribers.all() {
			if d.Ordered() && d.Reaches(node) {
				h.awaitAcknowledged()
			}
		}
	}
	d.Await()
}

// awaitAcknowledged waits until the node has acknowledged all notices so far, or is dropped.
func (h *subscriber) awaitAcknowledged() {
	h.mu.Lock()
	defer h.mu.Unlock()
	upTo := h.next
	if h.acked >= upTo || h.gone {
		return
	}
	h.poke()
	late := time.AfterFunc(invalidationLimit, func() { h.acknowledge(0, upTo, context.DeadlineExceeded) })
	defer late.Stop()
	for h.acked < upTo && !h.gone {
		h.progress.Wait()
	}
}

// acknowledge records the outcome of a request of the given size, which carried the notices before
// upTo. An error ends the subscription. Size 0 stands for the timeout of awaitAcknowledged, which
// is ignored if the notices have been acknowledged meanwhile.
func (h *subscriber) acknowledge(bytes int, upTo uint64, err error) {
	defer h.poke()
	h.mu.Lock()
	defer h.mu.Unlock()
	defer h.progress.Broadcast()
	h.inFlight -= bytes
	switch {
	case err == nil:
		h.acked = max(h.acked, upTo)
	case !h.gone && (bytes > 0 || h.acked < upTo):
		h.gone = true
		if d := h.of.fw.opt.Delivery; d != nil && d.Ordered() {
			d.Drop(h.node)
		}
	}
}

func (f *Group) serveDelivered(context.Context, string, []byte) ([]byte, error) {
	if d := f.fw.opt.Delivery; d != nil {
		d.Await()
	}
	return nil, nil
}

// resubscribeWait is how long FollowPrimary waits for the new primary's answer.
const resubscribeWait = 250 * time.Millisecond

// FollowPrimary subscribes to the changes of a shard's new primary, if clients of this node track
// keys. It is called for the message in which that primary announces itself. The primary answers no
// write until the message is acknowledged, and so until this returns, which is why the wait is
// short. If the subscription fails or is late, FollowPrimary invalidates all keys instead.
func (f *Group) FollowPrimary(node string) {
	to := f.fw.n.Map().Nodes[node]
	if to == nil || !f.fw.wantsChanges() {
		return
	}
	subscribed := make(chan error, 1)
	// Owned by Node. It ends with the answer, or after retryLimit; Close waits.
	f.fw.n.Spawn(func() { subscribed <- f.subscribe(to, 0) })
	select {
	case err := <-subscribed:
		if err == nil {
			return
		}
	case <-time.After(resubscribeWait): // subscribe may still be waiting for the former primary.
	}
	f.fw.opt.Tracker.Replaced()
}

// wantsChanges reports whether clients of this node track keys.
func (fw *Forwarder) wantsChanges() bool {
	fw.mu.Lock()
	defer fw.mu.Unlock()
	return fw.subscribed
}
