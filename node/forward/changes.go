package forward

import (
	"context"
	"encoding/binary"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/knob"
	"github.com/quorate/quorate/store"
)

// In plain mode on several nodes the leader notifies the others of the keys that change, as far as these have clients
// that cache what they have read (CLIENT TRACKING). A node's own replica would notice it, too, but later than the reply
// to whoever made the change, and without his number, by which clients aren't notified of their own changes.
//
// Changes are numbered. An answer to another node says how many there were (answer.heard), so that this node passes it on
// only when it has notified its clients of all of them. The other end is in invalidations.go.

// The services of this file.
const (
	SvcSubscribe byte = 130 // number that the asking node has drawn (8 bytes) -> nothing; again each renewHearing
	SvcChanged   byte = 131 // to that node: its number, number of the first change (8 bytes each), changes -> nothing
)

// Kinds of notices: each begins with one of these.
const (
	noticeKey      byte = iota // uvarint client, bytes key
	noticeApplied              // an entry has come to its end
	noticeReplaced             // any number of keys may have changed
	noticeFound                // a blocked command has its reply: 8 bytes, its number
)

const (
	maxUnsent         = 4 << 20 // bytes of changes that wait to be sent; beyond that all keys count as changed
	maxOnTheWay       = 16 << 20
	largestKey        = 1 << 20 // a longer one isn't sent: all keys count as changed
	renewEvery        = time.Second
	subscriptionLasts = 5 * time.Second
)

// subscriber is a node that is notified of changes, for its clients.
type subscriber struct {
	of     *Group
	node   string
	number uint64

	mu       sync.Mutex
	unsent   []byte
	first    uint64    // number of the first in unsent
	next     uint64    // and of the one that comes after the last
	onTheWay int       // bytes sent and not confirmed
	acked    uint64    // so many notices have reached the node's clients
	progress sync.Cond // signalled when acked or gone changes; its lock is mu
	asked    time.Time
	gone     bool
	wake     chan struct{} // capacity 1
}

// subscribers are the nodes that are notified of changes here. Safe for concurrent use.
type subscribers struct {
	leads atomic.Bool // whether this node's clients are notified by its own replica

	mu     sync.Mutex // held to change the list
	byNode atomic.Pointer[map[string]*subscriber]
}

// changes notifies this node's clients and those of others of what its replica changes: it is the group's fsm.Tracker in
// plain mode, also while the node is alone, as others may come.
type changes struct {
	*subscribers
	own fsm.Tracker
	f   *Group
}

// Tracker returns what the machine of a group notifies of changed keys.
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
	c.own.Applied()
	for _, h := range c.all() {
		h.endEntry()
	}
}

// Replaced implements fsm.Tracker.
func (c changes) Replaced() {
	if !c.leads.Load() {
		return // the leader announces it
	}
	c.f.replaced()
	for _, h := range c.all() {
		h.add(noticeReplaced, nil)
		h.poke()
	}
}

// replaced notifies this node's clients that any key of the group may have changed. A FLUSHALL has each group say so, and a tracker that
// knows of groups makes one message of that.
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

// of returns the subscriber that a node is under this number, else nil.
func (s *subscribers) of(node string, number uint64) *subscriber {
	if h := s.all()[node]; h != nil && h.number == number && number != 0 {
		return h
	}
	return nil
}

// set puts a node's subscriber in the place of the one before; nil: none any more.
func (s *subscribers) set(node string, h *subscriber) {
	s.mu.Lock()
	defer s.mu.Unlock()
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

// Lead has this node's clients, and other nodes, notified of changes by its own replica from now on: it is about to serve.
func (f *Group) Lead() {
	f.subscribers.leads.Store(true)
}

// Follow ends that: whoever leads next notifies them.
func (f *Group) Follow() {
	f.subscribers.leads.Store(false)
	f.endHold("")
	for node := range f.subscribers.all() {
		f.subscribers.set(node, nil)
	}
}

// FollowAll is Follow for all groups.
func (fw *Forwarder) FollowAll() {
	for f := range fw.all() {
		f.Follow()
	}
}

// serveSubscribe has a node notified of changes from now on, or still.
func (f *Group) serveSubscribe(_ context.Context, from string, req []byte) ([]byte, error) {
	if len(req) != 8 {
		return nil, fsm.ErrForward
	}
	if !f.subscribers.leads.Load() { // it need not serve yet: see Lead
		return nil, store.ErrNotLeader
	}
	number := binary.BigEndian.Uint64(req)
	if h := f.subscribers.of(from, number); h != nil {
		h.mu.Lock()
		h.asked = time.Now()
		h.mu.Unlock()
		return nil, nil
	}
	h := &subscriber{of: f, node: from, number: number, asked: time.Now(), wake: make(chan struct{}, 1)}
	h.progress.L = &h.mu
	f.subscribers.set(from, h)
	// Owned by Node. It stops when the other node doesn't renew its wish or begins anew, or n.Stopping() closes; Close waits.
	if !f.fw.n.Spawn(h.send) {
		f.subscribers.set(from, nil)
	}
	return nil, nil
}

// add appends a notice. It is called under the group's lock.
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

// endEntry ends what an entry has changed, if it has changed something.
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

// upTo is what an answer says of count: see answer.heard.
func (h *subscriber) upTo() uint64 {
	if h == nil {
		return 0
	}
	return h.count() + 1
}

// found notes that a command of the node's client that has waited has its reply.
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

// send sends the notices.
func (h *subscriber) send() {
	defer h.leave()
	tick := time.NewTicker(subscriptionLasts / 2)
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
		if h.gone || to == nil || time.Since(h.asked) > subscriptionLasts {
			h.mu.Unlock()
			return
		}
		if len(h.unsent) == 0 || h.onTheWay > maxOnTheWay {
			h.mu.Unlock()
			continue
		}
		req := make([]byte, 0, 16+len(h.unsent))
		req = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(req, h.number), h.first)
		req = append(req, h.unsent...)
		h.unsent, h.first = h.unsent[:0], h.next
		h.onTheWay += len(req)
		upTo := h.next
		h.mu.Unlock()
		h.of.send(to, SvcChanged, req, subscriptionLasts, func(redirected []byte, err error) {
			if err != nil || len(redirected) == 0 {
				h.acknowledge(len(req), upTo, err)
				return
			}
			h.of.send(to, SvcDelivered, nil, subscriptionLasts, func(_ []byte, err error) { h.acknowledge(len(req), upTo, err) })
		})
	}
}

// leave forgets the node, unless it has begun anew.
func (h *subscriber) leave() {
	h.end()
	s := &h.of.subscribers
	if s.of(h.node, h.number) == h {
		s.set(h.node, nil)
	}
}
