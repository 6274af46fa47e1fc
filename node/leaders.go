package node

import (
	"context"
	"encoding/binary"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/node/forward"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
)

// Leadership moves who leads a group: planned, after a failure, and back.
type Leadership struct {
	n         mapWriter
	leaders   *leaders
	shifts    leadershipShifts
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
	leadershipShifts interface{ busy(group uint32) bool }
	leadershipHealth interface {
		lacksRoom(node string) bool
		writesSlower(ctx context.Context, node *slots.Node) bool
	}
)

// newLeadership returns the Leadership of a node.
func newLeadership(n mapWriter, leaders *leaders,
	shifts leadershipShifts, forwarder *forward.Forwarder, health leadershipHealth) Leadership {
	return Leadership{n: n, leaders: leaders, shifts: shifts, forwarder: forwarder,
		health: health}
}

// registerServices registers this part's handlers on the peer port.
func (ld *Leadership) registerServices() {
	if !ld.n.clusterMode() {
		ld.n.mux.Handle(svcLead, ld.serveLead)
	}
}

// Who leads a group stands in the map. After a failover that can be late: the leader of the control group may have ended with the
// group's own. So a new leader also notifies all nodes by itself, and clients that ask any of them are sent to it at once.

// leaders knows who leads which group, by the map and by what this node has heard since, and asks them. Safe for concurrent use.
type leaders struct {
	n        *core
	services map[byte]service // by which the leaders of groups answer each other, by number; fixed before the first question

	mu     sync.Mutex
	heard  map[uint32]slots.Leader // by group, of those in the map
	ended  map[string]time.Time    // when the processes of nodes have ended that haven't been seen since
	asked  map[string]bool         // nodes that are being asked whether theirs has
	others map[uint32]*leaderHint  // what other nodes say of groups whose leader this one doesn't hear
	none   map[uint32]absence      // groups of the map for whose leaders clients are waiting, or were a moment ago
}

// newLeaders returns the leaders of a node.
func newLeaders(n *core) *leaders {
	return &leaders{n: n, services: map[byte]service{}}
}

// registerServices registers this part's handlers on the peer port.
func (l *leaders) registerServices() {
	for id, serve := range l.services {
		l.n.mux.Handle(id, serve)
	}
	l.n.mux.HandleInline(svcLeads, l.serveLeads)
	if l.n.clusterMode() {
		l.n.mux.HandleInline(svcHeard, l.serveHeard)
	}
}

// absence is how long a group has been without a leader in the eyes of those that wait for one.
type absence struct{ since, seen time.Time }

// absenceLasts is for how long it counts when nobody looks.
const absenceLasts = 500 * time.Millisecond

// missing notes that a group has no leader, and returns for how long that has been so. Once the first clients have waited in
// vain, others needn't.
func (l *leaders) missing(group uint32) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.none == nil {
		l.none = map[uint32]absence{}
	}
	now := time.Now()
	a := l.none[group]
	if now.Sub(a.seen) > absenceLasts {
		a.since = now
	}
	a.seen = now
	l.none[group] = a
	return now.Sub(a.since)
}

// found notes that a group has a leader.
func (l *leaders) found(group uint32) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.none, group)
}

// reportAgain is the pause between two attempts to have a new leader entered into the map.
const reportAgain = 10 * time.Millisecond

// announce lets the other nodes and the map know that this node leads a group, once it serves. ctx ends with the leadership.
func (ld *Leadership) announce(ctx context.Context, g *store.Group) {
	ld.n.await(ctx, func() bool { return g.Serving() != 0 })
	term := g.Serving()
	if term == 0 {
		return
	}
	news := binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint32(nil, g.ID()), term)
	for id, node := range ld.n.Map().Nodes {
		if id != ld.n.ID() {
			ld.n.mux.Go(id, node.PeerAddr(), svcLeads, news, time.Second, func([]byte, error) {}) // who doesn't hear it has the map
		}
	}
	for g.Serving() == term {
		if mg := ld.n.Map().Groups[g.ID()]; mg == nil || mg.Term >= term {
			return
		}
		ld.n.report(ctx, slots.Change{Leader: &slots.Leader{Group: g.ID(), Node: ld.n.ID(), Term: term}})
		select {
		case <-ctx.Done():
			return
		case <-ld.n.stop:
			return
		case <-time.After(reportAgain):
		}
	}
}

// serveLeads runs where the peer port is read.
func (l *leaders) serveLeads(from string, req, dst []byte) []byte {
	if len(req) != 12 {
		return dst
	}
	group, term := binary.BigEndian.Uint32(req), binary.BigEndian.Uint64(req[4:])
	m := l.n.Map()
	if mg := m.Groups[group]; mg == nil || mg.Term >= term || m.Nodes[from] == nil {
		return dst
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.heard == nil {
		l.heard = map[uint32]slots.Leader{}
	}
	if l.heard[group].Term < term {
		l.heard[group] = slots.Leader{Group: group, Node: from, Term: term}
	}
	return dst
}

// leaderOf returns the node that leads a group by the map or by what the node has said itself, whichever is newer.
func (l *leaders) leaderOf(mg *slots.Group) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	if heard, ok := l.heard[mg.ID]; ok && heard.Term > mg.Term {
		return heard.Node
	}
	delete(l.heard, mg.ID)
	return mg.Leader
}

// PlainLeader returns the node that leads the one group of plain mode and takes writes, "" while there is none. Raft names a leader
// as soon as it is elected. It serves a moment later, if a majority still answers it, and says so then.
func (ld *Leadership) PlainLeader() string {
	r := ld.n.replica(plainGroup)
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
	if mg := ld.n.Map().Groups[plainGroup]; mg == nil || ld.leaders.leaderOf(mg) != id {
		return ""
	}
	return id
}

// mayLook reports whether nobody finds out yet whether the process of a node has ended; then looked must follow.
func (l *leaders) mayLook(id string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.asked == nil {
		l.asked = map[string]bool{}
	}
	was := l.asked[id]
	l.asked[id] = true
	return !was
}

func (l *leaders) looked(id string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.asked, id)
}

// noteEnded remembers that the process of a node has ended.
func (l *leaders) noteEnded(id string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.ended == nil {
		l.ended = map[string]time.Time{}
	}
	l.ended[id] = time.Now()
}

// endedAt returns when the process of a node has ended, as far as this one has seen, and zero once the node is back.
func (l *leaders) endedAt(id string) time.Time {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.ended[id].IsZero() && l.n.mux.Up(id) {
		delete(l.ended, id)
	}
	return l.ended[id]
}

// gone reports whether the process of a node has ended a moment ago, and the node isn't back. After NodeTimeout the map says how it is.
func (l *leaders) gone(id string) bool {
	at := l.endedAt(id)
	return !at.IsZero() && time.Since(at) <= l.n.opt.NodeTimeout
}

// isLeaving reports whether this node is giving its leaderships away to stop.
func (ld *Leadership) isLeaving() bool { return ld.leaving.Load() }

// hasLeft reports whether it has.
func (ld *Leadership) hasLeft() bool { return ld.left.Load() }
