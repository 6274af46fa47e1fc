package forward

import (
	"context"
	"encoding/binary"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/knob"
	"github.com/quorate/quorate/internal/panics"
	"github.com/quorate/quorate/store"
)

// This file is the primary's side of CLIENT TRACKING in plain mode: it streams changed keys to the
// nodes that have tracking clients. The receiving side is in invalidations.go. A node cannot use
// its own replica for this, which may apply a write after the writer has its reply, and lacks the
// writer's client ID, which NOLOOP needs. In plain mode, unlike cluster mode, a client can read any
// key through any node.
//
// The stream consists of sequentially numbered notices. The response to a forwarded batch includes
// the count so far (answer.noticeMark), and the receiver delivers those notices before the replies.

// Peer services for invalidations, described as request -> response.
const (
	// SvcSubscribe starts or renews a subscription: its random number (8 bytes) -> one byte if it
	// has started one, and otherwise nothing. Earlier releases neither send nor read that byte. The
	// subscriber repeats the request at intervals of renewEvery.
	SvcSubscribe byte = 130
	// SvcChanged goes to the subscriber: subscription number, sequence number of the first notice
	// (8 bytes each), notices -> nothing, or one byte if the subscriber is still passing messages
	// on to a third node (CLIENT TRACKING REDIRECT). The notices then count as acknowledged only
	// after a call of SvcDelivered, which waits for that.
	SvcChanged byte = 131
)

// The first byte of a notice is its kind.
const (
	noticeKey      byte = iota // A key has changed: uvarint client ID, length-prefixed key.
	noticeApplied              // A log entry has been applied completely.
	noticeReplaced             // Any key may have changed.
	noticeFound                // A blocked command has been served: its number (8 bytes).
)

const (
	maxUnsent        = 4 << 20 // Bytes. A longer queue collapses into one noticeReplaced.
	maxInFlightBytes = 16 << 20
	largestKey       = 1 << 20 // A longer key is reported as noticeReplaced.
	renewEvery       = time.Second
	subscriptionTTL  = 5 * time.Second
)

// subscriber is the primary's state for one subscribed node.
type subscriber struct {
	of     *Group
	node   string
	number uint64

	mu       sync.Mutex
	unsent   []byte
	first    uint64    // Sequence number of the first notice in unsent.
	next     uint64    // Sequence number of the next notice.
	inFlight int       // Bytes sent but not yet acknowledged.
	acked    uint64    // Number of notices that have reached the node's clients.
	progress sync.Cond // signalled when acked or gone changes; its lock is mu
	renewed  time.Time
	gone     bool
	wake     chan struct{} // capacity 1
}

// subscribers is the set of nodes subscribed to a shard here. It is safe for concurrent use.
type subscribers struct {
	leads atomic.Bool // The local replica is the source of invalidations; see Group.Lead.

	mu     sync.Mutex // Serializes updates of byNode, which is copied on write.
	byNode atomic.Pointer[map[string]*subscriber]
}

// changes is a shard's fsm.Tracker in plain mode. On the primary, it reports changed keys to local
// clients and to subscribers. A single node uses it too, because others may join.
type changes struct {
	*subscribers
	own fsm.Tracker
	f   *Group
}

// Tracker returns the tracker to which the shard's state machine must report changed keys.
func (f *Group) Tracker() fsm.Tracker {
	if f.fw.opt.Tracker == nil || f.fw.opt.Cluster {
		return f.fw.opt.Tracker
	}
	return changes{&f.subscribers, f.fw.opt.Tracker, f}
}

// Changed implements fsm.Tracker.
func (c changes) Changed(client int64, key []byte) {
	if !c.leads.Load() {
		return
	}
	defer panics.Exit() // The apply loop calls this, and a rebuild keeps the streams.
	c.own.Changed(client, key)
	for _, h := range c.all() {
		if len(key) > largestKey {
			h.add(noticeReplaced, nil)
			continue
		}
		h.add(noticeKey, func(b []byte) []byte { return appendSized(binary.AppendUvarint(b, uint64(client)), key) })
	}
}

// Applied implements fsm.Tracker.
func (c changes) Applied() {
	if !c.leads.Load() {
		return
	}
	defer panics.Exit() // As in Changed.
	c.own.Applied()
	for _, h := range c.all() {
		h.endEntry()
	}
}

// Replaced implements fsm.Tracker.
func (c changes) Replaced() {
	if !c.leads.Load() {
		return // The primary reports it.
	}
	defer panics.Exit() // As in Changed.
	c.f.replaced()
	for _, h := range c.all() {
		h.add(noticeReplaced, nil)
		h.poke()
	}
}

// replaced notifies local clients that any key of the shard may have changed. Every shard reports a
// FLUSHALL, so a tracker can implement ReplacedIn to merge the reports into one message.
func (f *Group) replaced() {
	t := f.fw.opt.Tracker
	if byGroup, ok := t.(interface{ ReplacedIn(group uint32) }); ok {
		byGroup.ReplacedIn(f.id)
		return
	}
	t.Replaced()
}

// Missed implements fsm.Tracker.
func (c changes) Missed(reader, client int64, key []byte) { c.own.Missed(reader, client, key) }

func appendSized(dst, b []byte) []byte {
	return append(binary.AppendUvarint(dst, uint64(len(b))), b...)
}

func (s *subscribers) all() map[string]*subscriber {
	if m := s.byNode.Load(); m != nil {
		return *m
	}
	return nil
}

// of returns a node's subscriber if it has that subscription number, and otherwise nil.
func (s *subscribers) of(node string, number uint64) *subscriber {
	if h := s.all()[node]; h != nil && h.number == number && number != 0 {
		return h
	}
	return nil
}

// set ends a node's subscriber and replaces it with h, which may be nil.
func (s *subscribers) set(node string, h *subscriber) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.setLocked(node, h)
}

func (s *subscribers) setLocked(node string, h *subscriber) {
	old := s.all()
	if old[node] == nil && h == nil {
		return
	}
	list := make(map[string]*subscriber, len(old)+1)
	for id, o := range old {
		list[id] = o
	}
	if before := old[node]; before != nil {
		before.end()
		delete(list, node)
	}
	if h != nil {
		list[node] = h
	}
	s.byNode.Store(&list)
}

// Lead makes the local replica the source of invalidations for local clients and other nodes. It is
// called just before the replica starts serving as the primary.
func (f *Group) Lead() {
	f.subscribers.leads.Store(true)
	f.fw.noteRole()
}

// Follow reverses Lead. It drops all subscribers and releases the shard's lock on all keys.
func (f *Group) Follow() {
	f.subscribers.leads.Store(false)
	f.fw.noteRole()
	f.endHold("")
	for node := range f.subscribers.all() {
		f.subscribers.set(node, nil)
	}
}

// FollowAll calls Follow for all shards.
func (fw *Forwarder) FollowAll() {
	for f := range fw.all() {
		f.Follow()
	}
}

// serveSubscribe implements SvcSubscribe.
func (f *Group) serveSubscribe(_ context.Context, from string, req []byte) ([]byte, error) {
	if len(req) != 8 {
		return nil, fsm.ErrForward
	}
	if !f.subscribers.leads.Load() { // The replica need not be serving yet; see Lead.
		return nil, store.ErrNotLeader
	}
	number := binary.BigEndian.Uint64(req)
	if h := f.subscribers.of(from, number); h != nil {
		h.mu.Lock()
		h.renewed = time.Now()
		h.mu.Unlock()
		return nil, nil
	}
	h := &subscriber{of: f, node: from, number: number, renewed: time.Now(), wake: make(chan struct{}, 1)}
	h.progress.L = &h.mu
	f.subscribers.set(from, h)
	// Owned by Node. It stops when the subscription expires or ends, or on shutdown; Close waits.
	if !f.fw.n.Spawn(h.send) {
		h.leave()
	}
	return []byte{1}, nil
}

// add queues a notice, whose payload rest appends. The caller holds the shard's lock.
func (h *subscriber) add(kind byte, rest func([]byte) []byte) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.unsent) > knob.UnsentChanges.Of(maxUnsent) {
		h.unsent, h.first = append(h.unsent[:0], noticeReplaced), h.next
		h.next++
		return
	}
	h.unsent = append(h.unsent, kind)
	if rest != nil {
		h.unsent = rest(h.unsent)
	}
	h.next++
}

// endEntry marks the end of a log entry and wakes the sender, if any notices are queued.
func (h *subscriber) endEntry() {
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.unsent) == 0 {
		return
	}
	h.unsent = append(h.unsent, noticeApplied)
	h.next++
	h.poke()
}

// count returns how many notices there have been.
func (h *subscriber) count() uint64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.next
}

// noticeMark returns the value for answer.noticeMark: the count plus one, because zero means that
// the node has no subscription. h may be nil.
func (h *subscriber) noticeMark() uint64 {
	if h == nil {
		return 0
	}
	return h.count() + 1
}

// found queues the notice that a blocked command from the node has been served. The reply travels
// separately, and the notice makes the session queue later invalidations behind it.
func (h *subscriber) found(number uint64) {
	h.add(noticeFound, func(b []byte) []byte { return binary.BigEndian.AppendUint64(b, number) })
}

func (h *subscriber) poke() {
	select {
	case h.wake <- struct{}{}:
	default:
	}
}

func (h *subscriber) end() {
	h.mu.Lock()
	h.gone = true
	h.progress.Broadcast()
	h.mu.Unlock()
	h.poke()
}

// send streams the queued notices to the node until the subscription ends.
func (h *subscriber) send() {
	defer h.leave()
	tick := time.NewTicker(subscriptionTTL / 2)
	defer tick.Stop()
	for {
		select {
		case <-h.of.fw.n.Stopping():
			return
		case <-h.wake:
		case <-tick.C:
		}
		to := h.of.fw.n.Map().Nodes[h.node]
		h.mu.Lock()
		if h.gone || to == nil || time.Since(h.renewed) > subscriptionTTL {
			h.mu.Unlock()
			return
		}
		if len(h.unsent) == 0 || h.inFlight > maxInFlightBytes {
			h.mu.Unlock()
			continue
		}
		req := make([]byte, 0, 16+len(h.unsent))
		req = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(req, h.number), h.first)
		req = append(req, h.unsent...)
		h.unsent, h.first = h.unsent[:0], h.next
		h.inFlight += len(req)
		upTo := h.next
		h.mu.Unlock()
		h.of.send(to, SvcChanged, req, subscriptionTTL, func(redirected []byte, err error) {
			if err != nil || len(redirected) == 0 {
				h.acknowledge(len(req), upTo, err)
				return
			}
			h.of.send(to, SvcDelivered, nil, subscriptionTTL, func(_ []byte, err error) { h.acknowledge(len(req), upTo, err) })
		})
	}
}

// leave ends h and unregisters it.
func (h *subscriber) leave() {
	h.end()
	h.of.subscribers.unregister(h)
}

// unregister removes h, unless a newer subscription has replaced it.
func (s *subscribers) unregister(h *subscriber) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.of(h.node, h.number) == h {
		s.setLocked(h.node, nil)
	}
}
