package placement

import (
	"context"
	"time"

	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
)

// Where a leader's node has failed or was restarted, another one leads its groups, and goes on when the former leader is back: to
// move a group is a pause for its clients, and some client libraries have a hard time with a second one so soon. As in Redis a
// replica that leads in the place of its master keeps that place, and the former master becomes its replica. Where nodes are each
// other's replicas their groups would gather on a few of them in the end. So these go back one by one, once the node has been
// there for Options.SpreadAfter.
//
// What nobody has led before is given to its leader at once: groups of a new cluster, or after a change of the map. So it is after a
// start of the whole cluster, which this node knows by not having seen the former leader lead.
//
// A leader that lost an election but never went away also gets its group back at once, and keeps
// its role. Tools such as redis-cli --cluster read the roles once and rely on them.

// returning is what this node knows of leaders that may get their groups back. Only the reconcile loop uses it.
type returning struct {
	groups map[uint32]preference
	there  map[string]time.Time // since when nodes have been there
	last   time.Time            // when this node gave a group back
}

// preference is the node that is to lead a group.
type preference struct {
	node string
	led  bool // it has been seen to
	away bool // it has been unreachable or marked as failed since then

	slowSince time.Time // when it was first refused the group because of its slow disk
	measured  time.Time // when it was last sent an empty entry for that reason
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

// returnPause is the part of Options.SpreadAfter that lies between two groups that a node gives back.
const returnPause = 10

// look notes who leads, and who is there.
func (r *returning) look(n *core.Core, m *slots.Map) {
	if r.groups == nil {
		r.groups, r.there = map[uint32]preference{}, map[string]time.Time{}
	}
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

// due reports whether this node is to give a group to another one now.
func (r *returning) due(n *core.Core, group uint32, to *slots.Node) bool {
	if n.Options.SpreadAfter == nil || !r.groups[group].away || r.groups[group].node != to.ID {
		return true
	}
	after := n.Options.SpreadAfter()
	since, there := r.there[to.ID]
	return after == 0 || there && time.Since(since) >= after && time.Since(r.last) >= after/returnPause
}

// keepsPlace has this node keep the place of its master, which is back, and reports whether it does.
func (ld *Leadership) keepsPlace(ctx context.Context, m *slots.Map, mg *slots.Group) bool {
	self, master := m.Nodes[ld.n.ID()], m.Nodes[mg.Preferred]
	if _, there := ld.returning.there[mg.Preferred]; !there { // the map may not say yet that it has failed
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

// TransferToPreferred gives a group that this node leads to the node that is to lead it.
func (ld *Leadership) TransferToPreferred(ctx context.Context, m *slots.Map, mg *slots.Group, g *store.Group) {
	if leader, _ := g.Leader(); leader != "" && leader != ld.n.ID() {
		return // it has just been given away: to take that one for a former leader who is back would exchange master and replica
	}
	p := m.LeaderWanted(mg)
	if p == nil || p.ID == ld.n.ID() || ld.health.lacksRoom(p.ID) || ld.steps.Busy(mg.ID) || ld.keepsPlace(ctx, m, mg) || !ld.returning.due(ld.n.Core, mg.ID, p) { // a shift would copy its keys again
		return
	}
	if ld.health.writesSlower(ctx, p) {
		ld.returning.measureAgain(g)
		return
	}
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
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
