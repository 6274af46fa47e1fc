package pieces

import (
	"encoding/binary"
	"iter"
	"math/bits"

	"github.com/quorate/quorate/internal/wire"
	"github.com/quorate/quorate/slots/hashslot"
)

// Slots is a set of hash slots.
type Slots [hashslot.Count / 64]uint64

// AllSlots returns the set of all hash slots.
func AllSlots() (s Slots) {
	for i := range s {
		s[i] = ^uint64(0)
	}
	return s
}

// Has reports whether a slot is in the set.
func (s *Slots) Has(slot uint16) bool { return s[slot/64]>>(slot%64)&1 != 0 }

// Add adds a slot.
func (s *Slots) Add(slot uint16) { s[slot/64] |= 1 << (slot % 64) }

// Remove removes a slot.
func (s *Slots) Remove(slot uint16) { s[slot/64] &^= 1 << (slot % 64) }

// And returns the slots that are in both sets.
func (s *Slots) And(other *Slots) (both Slots) {
	for i := range s {
		both[i] = s[i] & other[i]
	}
	return both
}

// Without returns the slots that aren't in the other set.
func (s *Slots) Without(other *Slots) (rest Slots) {
	for i := range s {
		rest[i] = s[i] &^ other[i]
	}
	return rest
}

// All yields the slots in order.
func (s *Slots) All() iter.Seq[uint16] {
	return func(yield func(uint16) bool) {
		for i, word := range s {
			for ; word != 0; word &= word - 1 {
				if !yield(uint16(64*i + bits.TrailingZeros64(word))) {
					return
				}
			}
		}
	}
}

// Len returns how many slots there are.
func (s *Slots) Len() (n int) {
	for _, word := range s {
		n += bits.OnesCount64(word)
	}
	return n
}

// First returns the lowest slot, or false if the set is empty.
func (s *Slots) First() (uint16, bool) {
	for slot := range s.All() {
		return slot, true
	}
	return 0, false
}

// append appends the bitmap with run-length encoding, since most shards serve a few long ranges.
func (s *Slots) append(dst []byte) []byte {
	for i := 0; i < len(s); {
		n := 1
		for i+n < len(s) && s[i+n] == s[i] {
			n++
		}
		dst = binary.AppendUvarint(binary.AppendUvarint(dst, uint64(n)), s[i])
		i += n
	}
	return dst
}

func readSlots(r *wire.Reader) (s Slots) {
	for i := 0; i < len(s); {
		n, word := r.Number(), r.Number()
		if n == 0 || n > uint64(len(s)-i) {
			r.Fail()
			return s
		}
		for ; n > 0; n-- {
			s[i] = word
			i++
		}
	}
	return s
}
