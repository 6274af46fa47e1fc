package fsm

import "github.com/quorate/quorate/slots/hashslot"

// SlotSet is a set of hash slots.
type SlotSet [hashslot.Count / 64]uint64

// Has reports whether slot is in the set.
func (s *SlotSet) Has(slot uint16) bool { return s[slot/64]>>(slot%64)&1 != 0 }

// meets reports whether two sets have a slot in common.
func (s *SlotSet) meets(other *SlotSet) bool {
	common := uint64(0)
	for i := range s {
		common |= s[i] & other[i]
	}
	return common != 0
}

// Add adds the slots from first to last.
func (s *SlotSet) Add(first, last uint16) {
	for i := int(first); i <= int(last); i++ {
		s[i/64] |= 1 << (i % 64)
	}
}

// Remove removes a slot.
func (s *SlotSet) Remove(slot uint16) { s[slot/64] &^= 1 << (slot % 64) }

// Ranges calls visit for every maximal run of slots, in order.
func (s *SlotSet) Ranges(visit func(first, last uint16)) {
	for i := 0; i < hashslot.Count; i++ {
		if s[i/64] == 0 {
			i |= 63
		}
		if !s.Has(uint16(i)) {
			continue
		}
		first := i
		for i+1 < hashslot.Count && s.Has(uint16(i+1)) {
			i++
		}
		visit(uint16(first), uint16(i))
	}
}
