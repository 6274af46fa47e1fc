package placement

import (
	"context"
	"maps"
	"time"

	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
)

// The slot map names a preferred leader for each shard, which spreads the load over the nodes. This
// file decides when another node that leads the shard hands it to the preferred one.
//
// When a leader returns after a failure or a restart, its successor keeps leading. Each transfer
// pauses clients, and some client libraries cope badly with two in quick succession. As in Redis, a
// replica that has replaced its primary keeps that role, and the former primary becomes its
// replica. Where nodes replicate each other's shards, leaderships would eventually pile up on a few
// nodes. These shards therefore return one at a time, after the node has been up for
// Options.SpreadAfter.
//
// A shard moves to its preferred leader immediately if this node has never seen that node lead it.
// That covers a new cluster, a change of the map, and a restart of the whole cluster.
//
// A leader that lost an election but was never unreachable also gets its shard back immediately and
// keeps its role. Tools such as redis-cli --cluster read the roles once and rely on them.
//
// In all these cases, a node gets no shard while its disk is much slower than the current leader's.
// Nodes compare how long their recent log writes took (slow_disk.go).

// returning tracks preferred leaders that may get their shards back. Only the reconcile loop uses
// it.
type returning struct {
	groups map[uint32]preference
	there  map[string]time.Time       // Since when each node has been reachable.
	trials map[candidate]*returnTrial // The last test of each node; see fitToLead.
	last   time.Time                  // When this node last returned a shard.
}

// preference is the state of a shard's preferred leader.
type preference struct {
	node string
	led  bool // This node has seen it lead.
	away bool // It has been unreachable or marked as failed since then.

	slowSince time.Time // When it was first refused the group because of its slow disk.
	measured  time.Time // When it was last sent an empty entry for that reason.
}

// measureAgain makes the preferred node of a group write an empty entry, which updates its write
// time. Without that, a node whose last writes were slow, for example while it caught up, would
// never lead an idle group again. The interval grows while the disk stays slow.
func (r *returning) measureAgain(g *store.Group) {
	p := r.groups[g.ID()]
	if p.slowSince.IsZero() {
		p.slowSince = time.Now()
	}
	if time.Since(p.measured) >= min(max(time.Since(p.slowSince)/4, slowFor), 10*slowPause) {
		p.measured = time.Now()
		g.Spread()
	}
	r.groups[g.ID()] = p
}

// returnPause is the divisor of Options.SpreadAfter that gives the interval between two returned
// shards.
const returnPause = 10

// look records which nodes lead and which are reachable.
func (r *returning) look(n *core.Core, m *slots.Map) {
	if r.groups == nil {
		r.groups, r.there = map[uint32]preference{}, map[string]time.Time{}
		r.trials = map[candidate]*returnTrial{}
	}
	maps.DeleteFunc(r.trials, func(c candidate, _ *returnTrial) bool { return m.Nodes[c.id] == nil })
	for id, g := range n.Groups() {
		mg := m.Groups[id]
		if mg == nil {
			delete(r.groups, id)
			continue
		}
		p := r.groups[id]
		if p.node != mg.Preferred {
			p = preference{node: mg.Preferred}
		}
		if leader, _ := g.Leader(); leader == p.node {
			p.led, p.away, p.slowSince = true, false, time.Time{}
		}
		if node := m.Nodes[p.node]; p.led && (node == nil || node.Failed || !n.Mux.Up(p.node)) {
			p.away = true
		} else if p.away && n.Mux.Unreachable(p.node, node.PeerAddr()) {
			delete(r.there, p.node) // Its link is failing intermittently, so restart its uptime.
		}
		r.groups[id] = p
	}
	for id, node := range m.Nodes {
		if _, known := r.there[id]; node.Failed || !n.Mux.Up(id) {
			delete(r.there, id)
		} else if !known {
			r.there[id] = time.Now()
		}
	}
}

// due reports whether it is time to return a shard to the given node.
func (r *returning) due(n *core.Core, group uint32, to *slots.Node) bool {
	if n.Options.SpreadAfter == nil || !r.groups[group].away || r.groups[group].node != to.ID {
		return true
	}
	after := n.Options.SpreadAfter()
	since, there := r.there[to.ID]
	return after == 0 || there && time.Since(since) >= after && time.Since(r.last) >= after/returnPause
}

// keepsPlace makes this node's promotion permanent when its former primary returns, and reports
// whether it does so. That applies if the map still lists this node as a replica of the preferred
// leader (Node.Of). It proposes to swap their roles, and the shard is not transferred.
func (ld *Leadership) keepsPlace(ctx context.Context, m *slots.Map, mg *slots.Group) bool {
	self, master := m.Nodes[ld.n.ID()], m.Nodes[mg.Preferred]
	// Wait until the former primary is connected again. The map alone cannot tell, because it may
	// not show the failure yet.
	if _, there := ld.returning.there[mg.Preferred]; !there {
		return false
	}
	if ld.n.Options.SpreadAfter == nil || ld.n.Options.SpreadAfter() == 0 || !ld.returning.groups[mg.ID].away ||
		self == nil || master == nil || self.Of != master.ID || ld.n.CheckSlotMoves() != nil {
		return false
	}
	ld.n.Log.Info("this node stays the primary; the former primary has returned as a replica", "master", master.ID)
	ld.n.TryPropose(ctx, slots.Change{Follow: &slots.Follow{Node: self.ID, Lead: true}})
	return true
}

// TransferToPreferred transfers a shard that this node leads to its preferred leader, when that is
// due.
func (ld *Leadership) TransferToPreferred(ctx context.Context, m *slots.Map, mg *slots.Group, g *store.Group) {
	if leader, _ := g.Leader(); leader != "" && leader != ld.n.ID() {
		// Leadership has just moved. Mistaking the new leader for a returning one would swap
		// primary and replica.
		return
	}
	p := m.LeaderWanted(mg)
	// A transfer during a migration step would make it copy its keys again.
	if p == nil || p.ID == ld.n.ID() || ld.health.lacksRoom(p.ID) || ld.steps.Busy(mg.ID) || ld.keepsPlace(ctx, m, mg) || !ld.returning.due(ld.n.Core, mg.ID, p) {
		return
	}
	// A former leader may have resigned because of its disk or network, so it must first pass a
	// test of both (stalled_leader.go).
	if !ld.fitToLead(p.ID, g.Replica) {
		return
	}
	if ld.health.writesSlower(ctx, p) {
		ld.returning.measureAgain(g)
		return
	}
	ctx, cancel := context.WithTimeout(ctx, ld.n.Allowing(2*time.Second))
	defer cancel()
	if err := g.Transfer(ctx, slots.ServerID(p.ID, mg.Life(p.ID)), p.PeerAddr()); err != nil {
		ld.n.Log.Debug("cannot transfer leadership to the preferred node", "group", mg.ID, "error", err)
		return
	}
	ld.n.Log.Info("transferred leadership to the preferred node", "group", mg.ID, "node", p.ID)
	if ld.returning.groups[mg.ID].away {
		ld.returning.last = time.Now()
	}
}

// ObserveLeaders records which nodes lead and which are reachable. Only the reconcile loop calls
// it.
func (ld *Leadership) ObserveLeaders(m *slots.Map) { ld.returning.look(ld.n.Core, m) }
