package placement

import (
	"context"
	"encoding/binary"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/node/forward"
	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
)

// This file defines Leadership, and tells the other nodes when this one has become a shard's
// leader, so that they can send clients and commands to it.
//
// Other files implement the transfers: on request (failover.go), at shutdown
// (shutdown_handover.go), back to the node that the slot map prefers (preferred_leader.go), and
// away from a leader that cannot commit (stalled_leader.go). Such a leader resigns only if other
// nodes do better in a trial, a timed test of a node's disk and network (trial.go).

// Leadership transfers leaderships: on request, at shutdown, after a failure, and back to the
// preferred node.
type Leadership struct {
	n         core.MapWriter
	leaders   *core.Leaders
	steps     leadershipSteps
	forwarder *forward.Forwarder
	health    leadershipHealth

	failover  failover                     // The FAILOVER in progress.
	next      successor                    // A learner that must get a vote before it can lead.
	leaving   atomic.Bool                  // HandOver has started: accept no leadership.
	left      atomic.Bool                  // HandOver has finished: transfer any new leadership.
	returning returning                    // Preferred leaders that may get their shards back.
	stuck     atomic.Pointer[stuckReports] // Reports that requests to this node get no answer.
	comparing atomic.Bool                  // resignIfUnfit is running trials.
}

// The methods of other parts that Leadership calls.
type (
	// Busy reports whether a shard is migrating slots, which postpones its return to the preferred
	// leader.
	leadershipSteps  interface{ Busy(group uint32) bool }
	leadershipHealth interface {
		lacksRoom(node string) bool
		serveReaches(ctx context.Context, from string, req []byte) ([]byte, error)
		successors(m *slots.Map, r *store.Replica) []raft.Server
		writesSlower(ctx context.Context, node *slots.Node) bool
	}
)

// NewLeadership returns the Leadership of a node.
func NewLeadership(n core.MapWriter, leaders *core.Leaders,
	steps leadershipSteps, forwarder *forward.Forwarder, health leadershipHealth) Leadership {
	return Leadership{n: n, leaders: leaders, steps: steps, forwarder: forwarder,
		health: health}
}

// RegisterServices registers this part's handlers on the peer port.
func (ld *Leadership) RegisterServices() {
	ld.n.Mux.Handle(core.SvcTrial, ld.serveTrial)
	ld.n.Mux.HandleInline(core.SvcPadding, servePadding) // The large messages of a trial.
	ld.n.Mux.OnStuck(ld.handleStuck)
	if !ld.n.ClusterMode() {
		ld.n.Mux.Handle(core.SvcLead, ld.serveLead) // A request to transfer leadership.
	}
}

// reportAgain is the delay between attempts to record a new leader in the slot map.
const reportAgain = 10 * time.Millisecond

// Announce waits until the shard serves, and then reports this node's leadership to the other nodes
// and the slot map. The nodes are told directly because the slot map can lag: the leader of the
// group that stores it may have failed too. ctx ends when leadership is lost.
func (ld *Leadership) Announce(ctx context.Context, g *store.Group) {
	ld.n.WaitUntil(ctx, func() bool { return g.Serving() != 0 })
	term := g.Serving()
	if term == 0 {
		return
	}
	news := binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint32(nil, g.ID()), term)
	for id, node := range ld.n.Map().Nodes {
		if id != ld.n.ID() {
			// The slot map makes up for a lost announcement.
			ld.n.Mux.Go(id, node.PeerAddr(), core.SvcLeads, news, time.Second, func([]byte, error) {})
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

// PlainLeader returns the primary of a plain-mode server, which is the node that leads its first
// shard and accepts writes, or "". Raft reports a leader as soon as it is elected, but it serves
// and announces itself only after a majority has responded again.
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

// IsLeaving reports whether HandOver has started.
func (ld *Leadership) IsLeaving() bool { return ld.leaving.Load() }

// HasLeft reports whether HandOver has finished.
func (ld *Leadership) HasLeft() bool { return ld.left.Load() }
