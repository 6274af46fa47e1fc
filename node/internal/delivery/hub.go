package delivery

import (
	"maps"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/internal/budget"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/transport/peer"
)

// This file sends Pub/Sub messages and keyspace events to the other nodes in plain (non-cluster)
// mode, where clients expect the ordering of a single Redis server. A link is an ordered,
// acknowledged stream to one node. It carries messages if that node may have listeners: subscribers
// or CLIENT TRACKING clients. Replies wait for the acknowledgements, so that a later command's
// messages cannot overtake. A node that does not answer in time is dropped: it misses messages, and
// must disconnect its listeners.

// Node is the part of the local node that a Hub uses. It must be safe for concurrent use.
type Node interface {
	ID() string
	Map() *slots.Map
	Mux() *peer.Mux
	// OneServer reports whether the node is one of several in plain mode.
	OneServer() bool
	// Removed reports whether the node was removed from its server.
	Removed() bool
	// Primary returns the ID of the server's primary, or "" if none is known.
	Primary() string
	// Spawn runs f in a goroutine that the node waits for when it closes. After that it returns false.
	Spawn(f func()) bool
	// Stopping is closed when the node begins to close.
	Stopping() <-chan struct{}
}

// Clients are the clients of this node. Safe for concurrent use.
type Clients interface {
	// Deliver queues a message for its receivers and returns their number. It must not block.
	Deliver(kind Kind, channel, payload []byte) int64
	// Answer executes the request of another node: see Hub.Request.
	Answer(request []byte) int64
	// NewPrimary reports that a node is about to serve a shard.
	NewPrimary(group uint32, node string)
	// Listening reports whether there are subscribers or tracking clients. It must not block.
	Listening() bool
	// Disconnect closes their connections. It must not block.
	Disconnect(reason string)
}

const (
	// ackLimit is how long a reply waits for a node that does not answer.
	ackLimit = 2 * time.Second
	// heartbeat is the interval at which a node with listeners announces itself.
	heartbeat = 500 * time.Millisecond
)

// Hub is one node's end of the streams. Safe for concurrent use.
type Hub struct {
	n         Node
	clients   Clients
	log       hclog.Logger
	run       uint64 // Distinguishes this process from the node's earlier ones.
	inbox     inbox
	primaries primaries
	listener  *listener
	large     *budget.Budget // for large messages of Publish, until they are acknowledged

	// Copies of what mu guards, for the paths that every command takes.
	pending atomic.Bool // Await would wait
	wanted  atomic.Bool // another node may have listeners
	synced  atomic.Pointer[slots.Map]

	mu       sync.Mutex
	progress sync.Cond // signalled when a link's acked rises; its lock is mu
	links    map[string]*link
	shards   map[uint32]*backlog
}

// New returns the hub of a node.
func New(n Node, clients Clients, log hclog.Logger) *Hub {
	h := &Hub{n: n, clients: clients, log: log, run: rand.Uint64(), links: map[string]*link{}, shards: map[uint32]*backlog{}}
	h.large = budget.New(queueBytes / 2)
	h.progress.L = &h.mu
	h.listener = newListener(n, clients, &h.inbox, h.run)
	return h
}

// Offer registers the services that other nodes call.
func (h *Hub) Offer() {
	h.n.Mux().Handle(svcBatch, h.serveBatch)
	h.n.Mux().Handle(svcAnnounce, h.serveAnnounce)
}

// Ordered reports whether messages go through the hub. Nodes of earlier releases do not know it.
func (h *Hub) Ordered() bool { return ordered(h.n) }

func ordered(n Node) bool { return n.OneServer() && n.Map().Level.Has(rules.OrderedMessages) }

// isPeer reports whether a member is another node that may have clients.
func isPeer(self Node, node *slots.Node) bool { return node.ID != self.ID() && !node.Sentinel() }

// Listen must precede a subscription or CLIENT TRACKING. When it returns, the other nodes send their
// messages to this one.
func (h *Hub) Listen() { h.listener.listen() }

// Wanted reports whether another node may have listeners.
func (h *Hub) Wanted() bool {
	if h.synced.Load() != h.n.Map() {
		h.mu.Lock()
		defer h.mu.Unlock()
		h.syncLocked()
	}
	return h.wanted.Load()
}

// syncLocked adds and removes links to match the current slot map.
func (h *Hub) syncLocked() {
	m := h.n.Map()
	if h.synced.Load() == m {
		return
	}
	for id, l := range h.links {
		if node := m.Nodes[id]; node == nil || !isPeer(h.n, node) {
			l.discard()
			delete(h.links, id)
		}
	}
	for id, node := range m.Nodes {
		if h.links[id] == nil && isPeer(h.n, node) {
			h.links[id] = &link{node: id}
		}
	}
	maps.DeleteFunc(h.shards, func(id uint32, b *backlog) bool { return m.Groups[id] == nil && !b.leads })
	h.changedLocked()
	h.synced.Store(m)
}

// changedLocked must be called after every change of a link's state or progress.
func (h *Hub) changedLocked() {
	pending, wanted := false, false
	for _, l := range h.links {
		pending, wanted = pending || l.awaited > l.acked, wanted || l.state != idle
	}
	h.pending.Store(pending)
	h.wanted.Store(wanted)
	h.progress.Broadcast()
}

// Publish delivers a client's message at all nodes and returns the number of its receivers.
func (h *Hub) Publish(kind Kind, channel, payload []byte) int64 {
	m, remote := message{kind: kind, channel: channel, payload: payload, counted: true}, int64(0)
	var sent []target
	if h.Wanted() {
		// Wait instead of overflowing a queue. The wait ends, because each batch has a time limit.
		if size := int64(len(channel) + len(payload)); size > largeBytes {
			share := budget.Share{Budget: h.large}
			share.Await(size, func() bool { return false })
			defer share.Give(size)
		}
		h.mu.Lock()
		for _, l := range h.links {
			if h.offerLocked(l, &m, func(n int64) { remote += n }) {
				sent = append(sent, target{l, l.queued})
			}
		}
		h.mu.Unlock()
	}
	// The message is queued first, so that it precedes what a local receiver publishes in response.
	local := h.clients.Deliver(kind, channel, payload)
	if len(sent) == 0 {
		return local
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, t := range sent {
		for t.link.acked < t.upTo && !t.link.held {
			h.progress.Wait()
		}
	}
	return local + remote
}

// Emit delivers a message that a shard has caused, without waiting. Calls for the entries of one
// shard must be in log order, and at.Index is 0 if no entry caused the message. answered means that
// this node answers the client that caused it.
//
// A follower only keeps the message in the shard's backlog, to send it if it becomes the primary
// (backlog.go). A former primary that still answers the client sends it anyway.
func (h *Hub) Emit(at Position, answered bool, kind Kind, channel, payload []byte) {
	m := message{kind: kind, at: at, channel: channel, payload: payload}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.syncLocked()
	if at.Index != 0 {
		b := h.backlogLocked(at.Group)
		if !answered && !b.leads {
			b.add(&m)
			h.probeUnknownLocked()
			return
		}
		h.resendLocked(b)
	}
	h.emitLocked(&m, time.Time{})
}

// emitLocked sends a shard's message to all nodes. If the message is an old one, caused is its time,
// and nodes whose listeners came later are left out.
func (h *Hub) emitLocked(m *message, caused time.Time) {
	wants := func(since time.Time) bool { return caused.IsZero() || !since.IsZero() && !since.After(caused) }
	for _, l := range h.links {
		if wants(l.since) && h.offerLocked(l, m, nil) {
			h.markLocked(l)
		}
	}
	switch {
	case !caused.IsZero() && !wants(h.listener.listeningSince()): // No local listener is that old.
	case m.kind == kindResend:
		h.inbox.beginResend(m.at, h.clients)
	default:
		h.inbox.deliver(h.n.ID(), m, h.clients)
	}
}

// markLocked makes Await wait for the message that was last queued on a link.
func (h *Hub) markLocked(l *link) {
	l.awaited = l.queued
	h.pending.Store(true)
}

// Request has one node execute a request in order with the messages, without waiting. CLIENT
// TRACKING uses it for invalidations that are redirected to a client of that node. done gets the
// result, or 0 if there is none. It is called under a lock and must not block.
func (h *Hub) Request(node string, request []byte, done func(result int64)) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.syncLocked()
	l := h.links[node]
	if l == nil {
		done(0)
		return
	}
	if h.queueLocked(l, &message{kind: kindRequest, payload: request, counted: true}, done) && l.state != dropped {
		h.markLocked(l)
	}
}

// Lead must be called before this node serves a shard, after it has applied all earlier entries. It
// announces the new primary to the nodes with listeners, so that those with CLIENT TRACKING clients
// subscribe to its changes. Then it sends the shard's backlog.
func (h *Hub) Lead(group uint32) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.syncLocked()
	b := h.backlogLocked(group)
	b.leads = true
	h.primaries.note(group, primary{node: h.n.ID(), run: h.run})
	h.inbox.beginTerm(group, h.n.ID())
	for _, l := range h.links {
		if l.state == listening && h.queueLocked(l, &message{kind: kindPrimary, at: Position{Group: group}}, nil) {
			h.markLocked(l)
		}
	}
	h.resendLocked(b)
}

// Follow must be called when this node stops being a shard's primary.
func (h *Hub) Follow(group uint32) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.backlogLocked(group).leads = false
}

// Reopen must be called before a replica replays its log. The shard's backlog would otherwise have
// messages twice, which receivers cannot tell from two equal messages of one entry.
func (h *Hub) Reopen(group uint32) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.backlogLocked(group).take()
}

func (h *Hub) backlogLocked(group uint32) *backlog {
	b := h.shards[group]
	if b == nil {
		b = &backlog{}
		h.shards[group] = b
	}
	return b
}

// resendLocked sends the messages that a former primary may not have delivered. It announces them
// with kindResend, so that a receiver which has already missed messages can discard these instead
// of delivering them out of order (inbox.beginResend).
func (h *Hub) resendLocked(b *backlog) {
	records := b.take()
	if n := len(records); n > 0 {
		h.emitLocked(&message{kind: kindResend, at: records[n-1].at}, records[n-1].caused)
	}
	for i := range records {
		h.emitLocked(&records[i].message, records[i].caused)
	}
}

// Pending reports whether Await would wait.
func (h *Hub) Pending() bool { return h.pending.Load() }

// Await waits until all that Emit, Request and Lead have sent so far is queued at its receivers, or
// their node is dropped.
func (h *Hub) Await() {
	if !h.pending.Load() {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	var buf [8]target
	targets := buf[:0]
	for _, l := range h.links {
		targets = append(targets, target{l, l.awaited})
	}
	h.awaitLocked(targets)
}

// target is the number of acknowledged messages to wait for on a link.
type target struct {
	link *link
	upTo uint64
}

func (h *Hub) awaitLocked(targets []target) {
	for _, t := range targets {
		for t.link.acked < t.upTo {
			h.progress.Wait()
		}
	}
}

// Drop marks a node as dropped because it has missed CLIENT TRACKING invalidations, which package
// forward sends separately.
func (h *Hub) Drop(node string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.syncLocked()
	if l := h.links[node]; l != nil {
		h.dropLocked(l, errInvalidations)
	}
}

// Reaches reports false for a node that was dropped and has not answered since.
func (h *Hub) Reaches(node string) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	l := h.links[node]
	return l == nil || l.state != dropped
}
