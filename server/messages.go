package server

import (
	"github.com/quorate/quorate/node"
	"github.com/quorate/quorate/transport"
)

// This file connects Pub/Sub across the nodes of a server in plain (non-cluster) mode, where a
// subscriber may use any node. The type messages is the outgoing side. The methods of listener are
// the incoming side: they pass messages and keyspace events to this node's clients. They do nothing
// until the client server exists, because it is created after the node.

// delivery returns the component that sends Pub/Sub messages to other nodes, or nil in cluster
// mode.
func (s *server) delivery() transport.Delivery {
	if s.node.Router.Cluster() {
		return nil
	}
	return messages{&s.node.Messages, &s.events}
}

// messages implements transport.Delivery. It extends the node's delivery to other regions.
type messages struct {
	*node.Messages
	hears *listener
}

// Publish implements transport.Delivery.
func (m messages) Publish(shard bool, channel, payload []byte) int64 {
	if !shard {
		m.hears.Published(channel, payload)
	}
	return m.Messages.Publish(shard, channel, payload)
}

// Deliver implements node.Clients.
func (l *listener) Deliver(shard bool, channel, payload []byte) int64 {
	if s := l.srv.Load(); s != nil {
		return transport.ListenersOf(s).Deliver(shard, channel, payload)
	}
	return 0
}

// DeliverEvent implements node.Clients.
func (l *listener) DeliverEvent(channel, payload []byte) {
	if s := l.srv.Load(); s != nil {
		transport.ListenersOf(s).DeliverEvent(channel, payload)
	}
}

// Execute implements node.Clients.
func (l *listener) Execute(request []byte) int64 {
	if s := l.srv.Load(); s != nil {
		return transport.ListenersOf(s).Execute(request)
	}
	return 0
}

// Published implements node.Clients.
func (l *listener) Published(channel, payload []byte) {
	if l.srv.Load() != nil {
		l.toRegions(channel, payload)
	}
}

// HasListeners implements node.Clients.
func (l *listener) HasListeners() bool {
	s := l.srv.Load()
	return s != nil && transport.ListenersOf(s).Any()
}

// DisconnectListeners implements node.Clients.
func (l *listener) DisconnectListeners(reason string) {
	if s := l.srv.Load(); s != nil {
		transport.ListenersOf(s).Disconnect(reason)
	}
}
