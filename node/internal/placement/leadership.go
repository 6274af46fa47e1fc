package placement

import (
	"context"
	"encoding/binary"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/node/forward"
	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
)

// Leadership moves who leads a group: planned, after a failure, and back.
type Leadership struct {
	n         core.MapWriter
	leaders   *core.Leaders
	steps     leadershipSteps
	forwarder *forward.Forwarder
	health    leadershipHealth

	failover  failover
	next      successor
	leaving   atomic.Bool // HandOver was called: take no leadership back
	left      atomic.Bool // and it is through: give away whatever comes
	returning returning
}

// The methods of other parts that Leadership calls.
type (
	leadershipSteps  interface{ Busy(group uint32) bool }
	leadershipHealth interface {
		lacksRoom(node string) bool
		writesSlower(ctx context.Context, node *slots.Node) bool
	}
)

// NewLeadership returns the Leadership of a node.
func NewLeadership(n core.MapWriter, leaders *core.Leaders,
	shifts leadershipSteps, forwarder *forward.Forwarder, health leadershipHealth) Leadership {
	return Leadership{n: n, leaders: leaders, steps: shifts, forwarder: forwarder,
		health: health}
}

// RegisterServices registers this part's handlers on the peer port.
func (ld *Leadership) RegisterServices() {
	if !ld.n.ClusterMode() {
		ld.n.Mux.Handle(core.SvcLead, ld.serveLead)
	}
}

// reportAgain is the pause between two attempts to have a new leader entered into the map.
const reportAgain = 10 * time.Millisecond

// Announce lets the other nodes and the map know that this node leads a group, once it serves. ctx ends with the leadership.
func (ld *Leadership) Announce(ctx context.Context, g *store.Group) {
	ld.n.WaitUntil(ctx, func() bool { return g.Serving() != 0 })
	term := g.Serving()
	if term == 0 {
		return
	}
	news := binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint32(nil, g.ID()), term)
	for id, node := range ld.n.Map().Nodes {
		if id != ld.n.ID() {
			ld.n.Mux.Go(id, node.PeerAddr(), core.SvcLeads, news, time.Second, func([]byte, error) {}) // who doesn't hear it has the map
		}
	}
	for g.Serving() == term {
		if mg := ld.n.Map().Groups[g.ID()]; mg == nil || mg.Term >= term {
			return
		}
		ld.n.TryPropose(ctx, slots.Change{Leader: &slots.Leader{Group: g.ID(), Node: ld.n.ID(), Term: term}})
		if !ld.n.Sleep(ctx, reportAgain) {
			return
		}
	}
}

// PlainLeader returns the node that leads the one group of plain mode and takes writes, "" while there is none. Raft names a leader
// as soon as it is elected. It serves a moment later, if a majority still answers it, and says so then.
func (ld *Leadership) PlainLeader() string {
	r := ld.n.Replica(core.PlainGroup)
	if r == nil {
		return ""
	}
	id, _ := r.Leader()
	if id == ld.n.ID() {
		if r.Serving() == 0 {
			return ""
		}
		return id
	}
	if mg := ld.n.Map().Groups[core.PlainGroup]; mg == nil || ld.leaders.LeaderOf(mg) != id {
		return ""
	}
	return id
}

// IsLeaving reports whether this node is giving its leaderships away to stop.
func (ld *Leadership) IsLeaving() bool { return ld.leaving.Load() }

// HasLeft reports whether it has.
func (ld *Leadership) HasLeft() bool { return ld.left.Load() }
