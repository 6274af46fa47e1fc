package routing

import (
	"slices"

	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
)

// This file routes sharded Pub/Sub (SSUBSCRIBE and SPUBLISH), and tells which shards a node follows
// if it has the replica role in cluster mode. As in Redis 7.0, clients subscribe to a shard channel
// on the primary of its slot or on that primary's replicas.
//
// A node that ceases to be a shard's primary usually keeps a replica of the shard, but appears as the
// primary of other shards. It redirects new subscribers. Its existing ones stay, as on a demoted Redis
// primary, because some libraries ignore SUNSUBSCRIBE unless the slot has migrated.

// HearsSlot reports whether this node's clients can subscribe to the channels of a slot. It does
// not block.
func (p *PubSub) HearsSlot(slot int) bool {
	m := p.n.Map()
	self := m.Nodes[p.n.ID()]
	if !p.serves(slot) && (self == nil || !replicates(m, self, m.Serving(slot)) && !standsBy(m, self.ID)) {
		return false
	}
	p.heardIn[slot].Store(m.Slots[slot])
	return true
}

// StillHears is HearsSlot for existing subscriptions.
func (p *PubSub) StillHears(slot int) bool {
	g := p.n.Map().Serving(slot)
	return g != nil && g.ID == p.heardIn[slot].Load() && slices.Contains(g.Members, p.n.ID()) || p.HearsSlot(slot)
}

// serves reports whether this node currently serves a slot. It does not block.
func (p *PubSub) serves(slot int) bool {
	if !p.n.ClusterMode() {
		return true
	}
	mg := p.n.Map().Serving(slot)
	if mg == nil {
		return false
	}
	g := p.n.Groups()[mg.ID]
	return g != nil && g.Serving() != 0
}

// replicates reports whether a node has the replica role (CLUSTER REPLICATE) for a shard's
// preferred or current primary. That remains true during an election.
func replicates(m *slots.Map, n *slots.Node, g *slots.Group) bool {
	if g == nil || n.Of == "" {
		return false
	}
	of := m.MasterOf(n)
	return g.Preferred == n.Of || of != nil && g.Leader == of.ID
}

// SpreadShard sends an SPUBLISH message to the other nodes that may have subscribers for the slot. It
// does not block.
func (p *PubSub) SpreadShard(slot int, channel, payload []byte) error {
	return p.spreadTo(p.shardSpread, func(m *slots.Map, to *slots.Node) bool {
		g := m.Serving(slot)
		return g != nil && (g.Leader == to.ID || slices.Contains(g.Members, to.ID) || replicates(m, to, g))
	}, channel, payload)
}

// Followed returns the local replicas of the shards of this node's primary, from which a node in
// the replica role answers commands without keys. Their data may be stale.
func (p *PubSub) Followed() (all []*store.Group) {
	groups := p.n.Groups()
	for _, id := range p.toFollow() {
		if g := groups[id]; g != nil {
			all = append(all, g)
		}
	}
	return all
}

// toFollow returns the shards of this node's primary, including those without a local replica yet.
func (p *PubSub) toFollow() (all []uint32) {
	m := p.n.Map()
	self := m.Nodes[p.n.ID()]
	if !p.n.ClusterMode() || self == nil || self.Of == "" {
		return nil
	}
	for _, id := range m.GroupIDs() {
		if len(m.RangesOf(id)) > 0 && replicates(m, self, m.Groups[id]) {
			all = append(all, id)
		}
	}
	return all
}

// InShard reports whether this node is a replica in cluster mode.
func (p *PubSub) InShard() bool {
	m := p.n.Map()
	self := m.Nodes[p.n.ID()]
	return p.n.ClusterMode() && self != nil && m.MasterOf(self) != nil
}

// ShardUpstream returns the state of the link to the primary and the applied index, if this node is
// a replica in cluster mode.
func (p *PubSub) ShardUpstream() (up core.Upstream, applied uint64, ok bool) {
	m := p.n.Map()
	self := m.Nodes[p.n.ID()]
	if !p.n.ClusterMode() || self == nil || m.MasterOf(self) == nil {
		return up, 0, false
	}
	up.Primary = m.MasterOf(self)
	up.Up = !up.Primary.Failed
	for _, g := range p.Followed() {
		leader, _ := g.Leader()
		synced := g.Startup.Synced() && !g.Startup.Absent()
		up.Up, up.Syncing = up.Up && leader != "" && synced, up.Syncing || !synced
		up.Heard = g.Raft().LastContact
		applied = max(applied, g.Status().Applied)
	}
	if applied == 0 && len(p.toFollow()) > 0 { // Replication has not started.
		up.Up, up.Syncing = false, true
	}
	return up, applied, true
}
