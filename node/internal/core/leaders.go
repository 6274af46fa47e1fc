package core

import (
	"encoding/binary"
	"sync"
	"time"

	"github.com/quorate/quorate/slots"
)

// The slot map records each group's leader, but it can lag after a failover, because the control
// leader may have failed too. A new leader therefore also notifies all nodes directly, so that they
// can redirect clients at once.
//
// The map lags behind a crash too. When the last connection to a node breaks, this node may redial
// it to learn whether its process has exited (an "exit check", placement/process_exit.go). The
// result is kept here, so that routing and replica placement avoid that node before the map marks
// it as failed.

// Leaders tracks the leader of each group, from the slot map and newer announcements, and sends
// requests to leaders. It is safe for concurrent use.
type Leaders struct {
	n        *Core
	services map[byte]service // Handlers by service number. Fixed before the first request.

	mu      sync.Mutex
	heard   map[uint32]slots.Leader // Announced leaders of the groups in the map.
	cluster string                  // The cluster to which heard applies. Terms start again in another one.
	ended   map[string]time.Time    // Exit times of nodes that have not reconnected.
	asked   map[string]bool         // Nodes with an exit check in progress.
	others  map[uint32]*leaderHint  // Leaders according to peers; see leader_hint.go.
	none    map[uint32]absence      // Groups for whose leader clients have recently waited.
}

// NewLeaders returns the Leaders of a node.
func NewLeaders(n *Core) *Leaders {
	return &Leaders{n: n, services: map[byte]service{}}
}

// RegisterServices registers this part's handlers on the peer port.
func (l *Leaders) RegisterServices() {
	for id, serve := range l.services {
		l.n.Mux.Handle(id, serve)
	}
	l.n.Mux.HandleInline(SvcLeads, l.serveLeads)
	if l.n.ClusterMode() {
		l.n.Mux.HandleInline(SvcHeard, l.serveHeard)
	}
}

// absence is a period in which waiting clients have found a group without a leader.
type absence struct{ since, seen time.Time }

// absenceLasts is how long an absence is remembered after it was last observed.
const absenceLasts = 500 * time.Millisecond

// MarkMissing records that a group has no leader and returns for how long. Once the first clients
// have timed out, later ones need not wait.
func (l *Leaders) MarkMissing(group uint32) time.Duration {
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

// MarkFound records that a group has a leader.
func (l *Leaders) MarkFound(group uint32) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.none, group)
}

// serveLeads implements SvcLeads, a new leader's announcement. It runs on the connection's read
// loop and must not block.
func (l *Leaders) serveLeads(from string, req, dst []byte) []byte {
	if len(req) != 12 {
		return dst
	}
	group, term := binary.BigEndian.Uint32(req), binary.BigEndian.Uint64(req[4:])
	m := l.n.Map()
	if mg := m.Groups[group]; mg == nil || mg.Term >= term || m.Nodes[from] == nil {
		return dst
	}
	if former := l.LeaderOf(m.Groups[group]); former != from && l.n.failures != nil {
		// If the former leader is silent, the requests that wait for it must end. A local replica
		// would report the change too, but this node may have none.
		defer l.n.failures.HandleReplacement(former)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.heard == nil || l.cluster != m.Cluster {
		l.heard, l.cluster = map[uint32]slots.Leader{}, m.Cluster
	}
	if l.heard[group].Term < term {
		l.heard[group] = slots.Leader{Group: group, Node: from, Term: term}
	}
	return dst
}

// LeaderOf returns a group's leader from the slot map or an announcement, whichever is newer.
func (l *Leaders) LeaderOf(mg *slots.Group) string {
	id, _ := l.announced(mg)
	return id
}

func (l *Leaders) announced(mg *slots.Group) (id string, term uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if heard, ok := l.heard[mg.ID]; ok && heard.Term > mg.Term && l.cluster == l.n.Map().Cluster {
		return heard.Node, heard.Term
	}
	delete(l.heard, mg.ID)
	return mg.Leader, mg.Term
}

// Primary returns the node to which requests for a group go, or "". It prefers the leader that the
// local replica follows to that of LeaderOf. unheard reports that a local replica follows no
// leader, so the result may be outdated. It is false if that replica is only waiting to hear from a
// leader that has been elected since.
func (l *Leaders) Primary(m *slots.Map, group uint32) (id string, unheard bool) {
	r := l.n.Replica(group)
	if r != nil {
		if id, _ = r.Leader(); id != "" {
			return id, false
		}
	}
	var term uint64
	if mg := m.Groups[group]; mg != nil {
		id, term = l.announced(mg)
	}
	return id, r != nil && !r.AwaitsLeaderOf(term)
}

// TryExitCheck reserves the check whether a node's process has exited, so that only one runs at a
// time for each node. If it returns true, the caller must call ExitCheckDone.
func (l *Leaders) TryExitCheck(id string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.asked == nil {
		l.asked = map[string]bool{}
	}
	was := l.asked[id]
	l.asked[id] = true
	return !was
}

// ExitCheckDone ends the check that TryExitCheck reserved.
func (l *Leaders) ExitCheckDone(id string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.asked, id)
}

// MarkExited records that a node's process has exited.
func (l *Leaders) MarkExited(id string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.ended == nil {
		l.ended = map[string]time.Time{}
	}
	l.ended[id] = time.Now()
}

// ExitTime returns when a node's process was seen to exit, or the zero time if it was not or has
// reconnected.
func (l *Leaders) ExitTime(id string) time.Time {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.ended[id].IsZero() && l.n.Mux.Up(id) {
		delete(l.ended, id)
	}
	return l.ended[id]
}

// RecentlyExited reports whether a node's process exited within NodeTimeout and has not
// reconnected. After that time, the slot map has its state.
func (l *Leaders) RecentlyExited(id string) bool {
	at := l.ExitTime(id)
	return !at.IsZero() && time.Since(at) <= l.n.Options.NodeTimeout
}
