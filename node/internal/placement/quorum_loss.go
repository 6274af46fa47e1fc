package placement

import (
	"maps"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/slots"
)

// quorumLosses records since when groups have lacked a majority, as seen from this node. The slot
// map cannot store that, because the control group may be affected. The zero value is ready to use,
// and it is safe for concurrent use.
type quorumLosses struct {
	mu  sync.Mutex
	all map[uint32]quorumLossOf // By group.
}

// quorumLossOf is a period in which a group has no majority.
type quorumLossOf struct{ since, seen time.Time }

// quorumLossLasts is how long an outage is remembered after it was last observed. A node whose
// process has exited counts as unreachable only for NodeTimeout, and this node may notice slightly
// later that it is cut off. The outage must not seem to end in between.
const quorumLossLasts = time.Second

// note records the groups that currently lack a majority.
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

// of returns when a group lost its majority, or the zero time if no loss is known.
func (o *quorumLosses) of(group uint32) time.Time {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.all[group].since
}

// lookForMajorities updates the record of lost majorities.
func (h *Health) lookForMajorities() {
	m, without := h.n.Map(), map[uint32]bool{}
	for _, id := range append([]uint32{core.ControlGroup}, m.GroupIDs()...) {
		if !h.hasMajority(m, id) {
			without[id] = true
		}
	}
	h.quorumLosses.note(without, time.Now())
}

// hasMajority reports whether most of a group's voters are reachable. It takes the voters from the
// local replica, or from the slot map if there is none.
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

// quorumLostSince returns when a group lost its majority, or the zero time if it has one.
func (h *Health) quorumLostSince(group uint32) time.Time { return h.quorumLosses.of(group) }

// answers reports whether a node is reachable. It uses the slot map while a majority maintains it,
// and the local connections while this node is cut off.
func (h *Health) answers(m *slots.Map, id string) bool {
	node := m.Nodes[id]
	return id == h.n.ID() || node != nil && !node.Failed && !h.Lost(id) && !h.leaders.RecentlyExited(id)
}
