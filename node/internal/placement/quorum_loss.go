package placement

import (
	"maps"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/slots"
)

// quorumLosses is since when groups have been without a majority, as far as this node sees. The slot map can't say that: its own group
// may be one of them. The zero value works; safe for concurrent use.
type quorumLosses struct {
	mu  sync.Mutex
	all map[uint32]quorumLossOf // by group
}

// quorumLossOf is a time in which a group has no majority.
type quorumLossOf struct{ since, seen time.Time }

// quorumLossLasts is for how long an outage counts after it was last seen. That a process has ended is known at once, and forgotten a
// moment before this node takes itself for cut off.
const quorumLossLasts = time.Second

// note enters the groups that have no majority now.
func (o *quorumLosses) note(without map[uint32]bool, now time.Time) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.all == nil {
		o.all = map[uint32]quorumLossOf{}
	}
	maps.DeleteFunc(o.all, func(id uint32, a quorumLossOf) bool { return !without[id] && now.Sub(a.seen) > quorumLossLasts })
	for id := range without {
		a, known := o.all[id]
		if a.seen = now; !known {
			a.since = now
		}
		o.all[id] = a
	}
}

// of returns since when a group has had no majority; zero: it has one, or that isn't known.
func (o *quorumLosses) of(group uint32) time.Time {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.all[group].since
}

// lookForMajorities notes which groups have a majority.
func (h *Health) lookForMajorities() {
	m, without := h.n.Map(), map[uint32]bool{}
	for _, id := range append([]uint32{core.ControlGroup}, m.GroupIDs()...) {
		if !h.hasMajority(m, id) {
			without[id] = true
		}
	}
	h.quorumLosses.note(without, time.Now())
}

// hasMajority reports whether most voters of a group can be reached. This node's replica knows them, and the slot map for groups
// of which it has none.
func (h *Health) hasMajority(m *slots.Map, group uint32) bool {
	var voters []string
	if r := h.n.Replica(group); r != nil {
		for _, s := range r.Members() {
			if s.Suffrage == raft.Voter {
				voters = append(voters, slots.NodeOf(string(s.ID)))
			}
		}
	} else if mg := m.Groups[group]; mg != nil {
		voters = mg.Members
	}
	there := 0
	for _, id := range voters {
		if h.answers(m, id) {
			there++
		}
	}
	return len(voters) == 0 || there > len(voters)/2
}

// quorumLostSince returns since when a group has no majority; zero: it has one.
func (h *Health) quorumLostSince(group uint32) time.Time { return h.quorumLosses.of(group) }

// answers reports whether a node can be reached: by the slot map, where a majority keeps that up to date, and by this node's own
// connections where it is cut off.
func (h *Health) answers(m *slots.Map, id string) bool {
	node := m.Nodes[id]
	return id == h.n.ID() || node != nil && !node.Failed && !h.Lost(id) && !h.leaders.RecentlyExited(id)
}
