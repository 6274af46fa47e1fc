package migration

import (
	"sync"

	"github.com/quorate/quorate/slots"
)

// In Redis each node has a slot map of its own, and scripts that take a slot from everybody send DELSLOTS to each of them. Here the first
// command does it for all. The others get OK once, as in Redis, and the error from the second time on.

// releasedSlots are those that others have taken away since this node was started. The zero value works; safe for concurrent use.
type releasedSlots struct {
	mu   sync.Mutex
	last *slots.Map // that note has seen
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
	if old.Slots == m.Slots || !old.Claimed { // without a word of an operator one node had them all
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

// forget notes that this node was told, too.
func (r *releasedSlots) forget(ranges []slots.Range) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, its := range ranges {
		for slot := its.First; slot <= its.Last; slot++ {
			delete(r.all, slot)
		}
	}
}

// Released reports whether nobody serves a slot because another node was told so, and this one wasn't yet.
func (s *Slots) Released(slot int) bool { return s.released.has(slot) }

func (r *releasedSlots) has(slot int) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.all[slot]
}

// ObserveMap must be called with each new slot map, to track which slots were unassigned.
func (s *Slots) ObserveMap(m *slots.Map) { s.released.note(m) }
