package migration

import (
	"sync"

	"github.com/quorate/quorate/slots"
)

// In Redis, each node has its own slot map, so scripts send DELSLOTS to every node. Here, the first
// command applies to the whole cluster. For compatibility, each other node replies OK once and
// returns the error only from the second time on.

// releasedSlots tracks the slots that other nodes have unassigned since this node started. The zero
// value is ready to use, and it is safe for concurrent use.
type releasedSlots struct {
	mu   sync.Mutex
	last *slots.Map // The last map passed to note.
	all  map[int]bool
}

// note compares a new map with the last one.
func (r *releasedSlots) note(m *slots.Map) {
	r.mu.Lock()
	defer r.mu.Unlock()
	old := r.last
	if r.last = m; old == nil || old.Cluster != m.Cluster {
		r.all = nil
		return
	}
	if old.Slots == m.Slots || !old.Claimed { // An unclaimed map assigns all slots only by default.
		return
	}
	for slot, group := range m.Slots {
		if group != 0 {
			delete(r.all, slot)
		} else if old.Slots[slot] != 0 && len(m.Nodes) > 1 {
			if r.all == nil {
				r.all = map[int]bool{}
			}
			r.all[slot] = true
		}
	}
}

// forget records that this node has also received DELSLOTS for the ranges.
func (r *releasedSlots) forget(ranges []slots.Range) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, its := range ranges {
		for slot := its.First; slot <= its.Last; slot++ {
			delete(r.all, slot)
		}
	}
}

// Released reports whether a slot was unassigned through another node, and this node has not
// received DELSLOTS for it yet.
func (s *Slots) Released(slot int) bool { return s.released.has(slot) }

func (r *releasedSlots) has(slot int) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.all[slot]
}

// ObserveMap must be called with each new slot map, to track which slots were unassigned.
func (s *Slots) ObserveMap(m *slots.Map) { s.released.note(m) }
