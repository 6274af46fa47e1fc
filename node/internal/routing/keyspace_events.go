package routing

import (
	"slices"

	"github.com/quorate/quorate/slots"
)

// NotifyMoved signals that slots or leaderships may have left this node.
func (rt *Router) NotifyMoved() {
	if rt.n.Options.OnMove != nil {
		rt.n.Options.OnMove()
	}
}

// GroupEvents returns the handler for a shard's keyspace events, or nil if there is no consumer. In
// cluster mode, the leader publishes them. In plain mode, each node publishes them to its own
// clients.
func (rt *Router) GroupEvents(group uint32) func(class byte, event string, db int, key []byte) {
	if rt.n.Options.OnEvent == nil {
		return nil
	}
	return func(class byte, event string, db int, key []byte) {
		if rt.eventsAway(group) {
			rt.n.Options.OnEventAway(class, event, db, key, func(channel, payload []byte) { rt.events.spreadEvent(group, channel, payload) })
		}
		if !rt.n.Options.WantsEvent(class) {
			return
		}
		if g := rt.n.Groups()[group]; g != nil && (g.Serving() != 0 || rt.n.PlainCluster() && !servingWitness(rt.n.Map(), rt.n.ID())) {
			rt.n.Options.OnEvent(class, event, db, key)
		}
	}
}

// GroupListening returns a function that reports whether a shard's keyspace events have any
// consumer.
func (rt *Router) GroupListening(group uint32) func() bool {
	if rt.n.Options.Listening == nil {
		return nil
	}
	return func() bool { return rt.n.Options.Listening() || rt.eventsAway(group) }
}

// eventsAway reports whether this node must forward a shard's events. Each plain-mode node
// publishes the events of its own replicas, so the leader forwards them to nodes without a replica
// and to witnesses, which apply nothing.
func (rt *Router) eventsAway(group uint32) bool {
	if rt.n.Options.Notifies == nil || !rt.n.Options.Notifies() || rt.n.ClusterMode() {
		return false
	}
	m, g := rt.n.Map(), rt.n.Groups()[group]
	mg := m.Groups[group]
	return mg != nil && g != nil && g.Serving() != 0 &&
		(m.Sharded() && len(mg.Members) < len(m.Nodes) || slices.ContainsFunc(mg.Members, func(id string) bool { return servingWitness(m, id) }))
}

// servingWitness reports whether the map lists a node as a witness that serves clients.
func servingWitness(m *slots.Map, id string) bool { return m.Nodes[id] != nil && m.Nodes[id].Serves }

// spreadEvent sends a keyspace event to the nodes without a replica of the group.
func (p *PubSub) spreadEvent(group uint32, channel, payload []byte) {
	err := p.spreadTo(p.spread, func(m *slots.Map, to *slots.Node) bool {
		mg := m.Groups[group]
		return to.Serves || mg != nil && !to.Witness && !slices.Contains(mg.Members, to.ID)
	}, channel, payload)
	if err != nil {
		p.n.Log.Warn("cannot send a keyspace event to the other nodes", "reason", err)
	}
}
