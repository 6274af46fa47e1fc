package node

import (
	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/panics"
	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/node/internal/delivery"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/store"
)

// A Pub/Sub subscriber may be connected to another node than the one at which a message or keyspace
// event arises. This file connects sessions and shards to the hub that carries them between nodes.
//
// In plain mode with several nodes, the messages and keyspace events of shards go through package
// delivery. A single node, cluster mode and entries below rules.OrderedMessages call the state
// machine's hooks directly instead; see package routing.

// Messages is how sessions send messages to the clients of all nodes.
type Messages struct {
	hub   *delivery.Hub
	await func()
}

// Ordered reports whether Publish and Request can be used.
func (m *Messages) Ordered() bool { return m.hub.Ordered() }

// Listen returns once the other nodes send their messages to this one.
func (m *Messages) Listen() { m.hub.Listen() }

// Wanted reports whether another node may have subscribers.
func (m *Messages) Wanted() bool { return m.hub.Wanted() }

// Publish delivers a message at all nodes and returns the number of its receivers.
func (m *Messages) Publish(shard bool, channel, payload []byte) int64 {
	return m.hub.Publish(messageKind(shard), channel, payload)
}

// Request has another node's Clients execute a request. done gets the result, and must not block.
func (m *Messages) Request(node string, request []byte, done func(result int64)) {
	m.hub.Request(node, request, done)
}

// Await waits until what this node's shards have caused so far has reached the other nodes.
func (m *Messages) Await() { m.await() }

func messageKind(shard bool) delivery.Kind {
	if shard {
		return delivery.ShardPublished
	}
	return delivery.Published
}

// newDelivery returns the node's hub.
func newDelivery(n *Node) *delivery.Hub {
	return delivery.New(forwarding{n}, receivers{n.core.Options.Clients, func(group uint32, node string) {
		n.Forwarder.Of(group).FollowPrimary(node)
	}}, n.core.Log.Named("messages"))
}

// OneServer implements delivery.Node.
func (f forwarding) OneServer() bool { return f.core.PlainCluster() }

// Removed implements delivery.Node.
func (f forwarding) Removed() bool { return f.core.Removed() }

// Primary implements delivery.Node.
func (f forwarding) Primary() string {
	if f.Forwarder.Here() != nil {
		return f.ID()
	}
	if to := f.Leader(core.PlainGroup); to != nil {
		return to.ID
	}
	return ""
}

// receivers adapts a node's clients, which may be nil, to delivery.Clients.
type receivers struct {
	clients    Clients
	newPrimary func(group uint32, node string)
}

// Deliver implements delivery.Clients.
func (r receivers) Deliver(kind delivery.Kind, channel, payload []byte) int64 {
	switch {
	case r.clients == nil:
	case kind == delivery.Event:
		r.clients.DeliverEvent(channel, payload)
	default:
		return r.clients.Deliver(kind == delivery.ShardPublished, channel, payload)
	}
	return 0
}

// Answer implements delivery.Clients.
func (r receivers) Answer(request []byte) int64 {
	if r.clients == nil {
		return 0
	}
	return r.clients.Execute(request)
}

// NewPrimary implements delivery.Clients.
func (r receivers) NewPrimary(group uint32, node string) { r.newPrimary(group, node) }

// Listening implements delivery.Clients.
func (r receivers) Listening() bool { return r.clients != nil && r.clients.HasListeners() }

// Disconnect implements delivery.Clients.
func (r receivers) Disconnect(reason string) {
	if r.clients != nil {
		r.clients.DisconnectListeners(reason)
	}
}

// deliverMessages connects a shard's state machine to the hub. The direct hooks in o must already
// be set.
func (n *Node) deliverMessages(group uint32, o *store.GroupOptions) {
	if n.core.ClusterMode() || n.core.Options.Clients == nil {
		return
	}
	n.delivery.Reopen(group)
	m := &shardMessages{n: n.core.Core, hub: n.delivery, group: group, events: o.Machine.Events, publish: o.Machine.Publish}
	listening := o.Machine.Listening
	o.Machine.Messages = m
	o.Machine.Listening = func() bool { return listening() || n.core.Options.Notifies() && m.hub.Ordered() && m.hub.Wanted() }
	o.AwaitDelivery = func() { n.Forwarder.AwaitDelivery() }
}

// shardMessages implements fsm.Messages for one shard's state machine.
type shardMessages struct {
	n       *core.Core
	hub     *delivery.Hub
	group   uint32
	events  func(class byte, event string, db int, key []byte)
	publish func(shard bool, channel, payload []byte)
}

// ordered reports whether a message goes through the hub. The entry's level decides, so that all
// replicas agree on who delivers it.
func (m *shardMessages) ordered(from fsm.Source) bool {
	if from.Index == 0 {
		return m.hub.Ordered()
	}
	return m.n.PlainCluster() && from.Level.Has(rules.OrderedMessages)
}

func (m *shardMessages) emit(from fsm.Source, kind delivery.Kind, channel, payload []byte) {
	m.hub.Emit(delivery.Position{Group: m.group, Index: from.Index, Time: from.Time}, from.Answered(), kind, channel, payload)
}

// Event implements fsm.Messages.
func (m *shardMessages) Event(from fsm.Source, class byte, event string, db int, key []byte) {
	defer panics.Exit() // The apply loop calls this, and a rebuild keeps the queued messages.
	switch {
	case !m.ordered(from):
		m.events(class, event, db, key)
	case m.n.Options.Notifies():
		m.n.Options.OnEventAway(class, event, db, key, func(channel, payload []byte) { m.emit(from, delivery.Event, channel, payload) })
	}
}

// Publish implements fsm.Messages.
func (m *shardMessages) Publish(from fsm.Source, shard bool, channel, payload []byte) {
	defer panics.Exit() // As in Event.
	if !m.ordered(from) {
		if from.Answered() {
			m.publish(shard, channel, payload)
		}
		return
	}
	if from.Answered() || m.hub.Wanted() || m.n.Options.Clients.HasListeners() {
		m.emit(from, messageKind(shard), channel, payload)
	}
	if from.Answered() && !shard {
		m.n.Options.Clients.Published(channel, payload)
	}
}
