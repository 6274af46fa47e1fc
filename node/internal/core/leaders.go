package core

import (
	"encoding/binary"
	"sync"
	"time"

	"github.com/quorate/quorate/slots"
)

// Who leads a group stands in the map. After a failover that can be late: the leader of the control group may have ended with the
// group's own. So a new leader also notifies all nodes by itself, and clients that ask any of them are sent to it at once.

// Leaders knows who leads which group, by the map and by what this node has heard since, and asks them. Safe for concurrent use.
type Leaders struct {
	n        *Core
	services map[byte]service // by which the leaders of groups answer each other, by number; fixed before the first question

	mu     sync.Mutex
	heard  map[uint32]slots.Leader // by group, of those in the map
	ended  map[string]time.Time    // when the processes of nodes have ended that haven't been seen since
	asked  map[string]bool         // nodes that are being asked whether theirs has
	others map[uint32]*leaderHint  // what other nodes say of groups whose leader this one doesn't hear
	none   map[uint32]absence      // groups of the map for whose leaders clients are waiting, or were a moment ago
}

// NewLeaders returns the leaders of a node.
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

// absence is how long a group has been without a leader in the eyes of those that wait for one.
type absence struct{ since, seen time.Time }

// absenceLasts is for how long it counts when nobody looks.
const absenceLasts = 500 * time.Millisecond

// MarkMissing notes that a group has no leader, and returns for how long that has been so. Once the first clients have waited in
// vain, others needn't.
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

// MarkFound notes that a group has a leader.
func (l *Leaders) MarkFound(group uint32) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.none, group)
}

// serveLeads runs where the peer port is read.
func (l *Leaders) serveLeads(from string, req, dst []byte) []byte {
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

// LeaderOf returns the node that leads a group by the map or by what the node has said itself, whichever is newer.
func (l *Leaders) LeaderOf(mg *slots.Group) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	if heard, ok := l.heard[mg.ID]; ok && heard.Term > mg.Term {
		return heard.Node
	}
	delete(l.heard, mg.ID)
	return mg.Leader
}

// TryExitCheck reports whether nobody finds out yet whether the process of a node has ended; then looked must follow.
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

func (l *Leaders) ExitCheckDone(id string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.asked, id)
}

// MarkExited remembers that the process of a node has ended.
func (l *Leaders) MarkExited(id string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.ended == nil {
		l.ended = map[string]time.Time{}
	}
	l.ended[id] = time.Now()
}

// ExitTime returns when the process of a node has ended, as far as this one has seen, and zero once the node is back.
func (l *Leaders) ExitTime(id string) time.Time {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.ended[id].IsZero() && l.n.Mux.Up(id) {
		delete(l.ended, id)
	}
	return l.ended[id]
}

// RecentlyExited reports whether the process of a node has ended a moment ago, and the node isn't back. After NodeTimeout the map says how it is.
func (l *Leaders) RecentlyExited(id string) bool {
	at := l.ExitTime(id)
	return !at.IsZero() && time.Since(at) <= l.n.Options.NodeTimeout
}
