package vector

// Each vector of an index occupies a numbered slot. This file records the state of each slot, from
// which a search learns which vectors exist, and which it must scan because the background worker
// has not linked them into the HNSW graph yet.
//
// Sets of slots are atomic bitmaps, which a search can read without a lock. A list of pending IDs
// would have to be copied under the lock, and after a restart it contains the whole index.

import (
	"iter"
	"math/bits"
)

// A flag names a set of slots.
type flag uint8

const (
	live    flag = iota // added and not removed
	pending             // live, but not yet reachable through the graph
	linked              // has links: a member or a tombstone
	flagCount
)

func (s *store) is(f flag, id ID) bool {
	seg, i := s.locate(id)
	return seg.flags[f][i>>5].Load()>>(i&31)&1 != 0
}

func (s *store) mark(f flag, id ID) {
	seg, i := s.locate(id)
	seg.flags[f][i>>5].Or(1 << (i & 31))
}

func (s *store) unmark(f flag, id ID) {
	seg, i := s.locate(id)
	seg.flags[f][i>>5].And(^uint32(1 << (i & 31)))
}

// next returns the lowest ID in the set that is at least from, or none.
func (s *store) next(f flag, from ID) ID {
	for uint32(from) < s.slots.Load() {
		seg, i := s.locate(from)
		words, mask := seg.flags[f], ^uint32(0)<<(i&31)
		for w := i >> 5; w < len(words); w++ {
			if word := words[w].Load() & mask; word != 0 {
				return seg.first + ID(w<<5+bits.TrailingZeros32(word))
			}
			mask = ^uint32(0)
		}
		from = seg.first + ID(len(seg.nodes))
	}
	return none
}

// all iterates over a set in ascending order. It skips slots that are created meanwhile, so it
// ends even if the writer is faster than the caller.
func (s *store) all(f flag) iter.Seq[ID] {
	return func(yield func(ID) bool) {
		end := ID(s.slots.Load())
		for id := s.next(f, 0); id < end; id = s.next(f, id+1) {
			if !yield(id) {
				return
			}
		}
	}
}
