package slab

// This file defragments an Arena, so that the memory of deleted keys returns to the system. An
// arena allocates outside the Go heap, from slabs of 64 KiB that each hold blocks of one size.
//
// Freed blocks leave holes that only blocks of the same size can fill, and a slab returns to the system
// only when it is empty. An arena therefore drains its sparse slabs: it stops allocating from them, and
// its owner moves the blocks for which Draining is true.
//
// The arena could move blocks itself if each had a reference to its owner, but that would cost several
// bytes for every key and value.

import (
	"unsafe"

	"github.com/quorate/quorate/internal/knob"
)

// leastWaste plus the used bytes divided by wasteShare is what an arena tolerates in holes.
const leastWaste, wasteShare = 1 << 20, 32

// drainsAll is for tests, whose few blocks would otherwise never move.
func drainsAll() bool { return knob.SlabWaste.Of(leastWaste) < slabBytes }

// Fragmented reports whether draining would free much memory.
func (a *Arena) Fragmented() bool {
	if len(*a.slabs) == 0 {
		return false
	}
	waste := int64(len(*a.slabs))*slabBytes - a.used
	for _, first := range &a.room {
		if first != 0 && all.info(first-1).live > 0 { // A class in use needs one slab that is not full.
			waste -= slabBytes
		}
	}
	return waste > leastWaste+a.used/wasteShare || drainsAll()
}

// BeginDrain selects sparse slabs whose blocks fit into the holes of the others. EndDrain must follow.
func (a *Arena) BeginDrain() {
	var holes, slabs [classes]int64
	for _, number := range *a.slabs {
		if s := all.info(number); !s.full() {
			holes[s.class] += s.blocks() - int64(s.live)
			slabs[s.class]++
		}
	}
	unclaimed := holes
	for _, number := range *a.slabs {
		s := all.info(number)
		// A slab with less than half the average number of holes would take many moves for its gain.
		sparse := 2*(s.blocks()-int64(s.live))*slabs[s.class] >= holes[s.class]
		if !s.full() && (sparse && unclaimed[s.class] >= s.blocks() || drainsAll()) {
			unclaimed[s.class] -= s.blocks()
			a.unlink(number, s)
			s.draining = true
		}
	}
}

func (s *slabInfo) blocks() int64 { return int64(slabBytes / sizes[s.class]) }

// Draining reports whether p is a block that its owner should replace with a new one.
func Draining(p unsafe.Pointer) bool {
	return Contains(p) && all.info(uint32((uintptr(p)-uintptr(all.base))>>slabShift)).draining
}

// EndDrain makes the selected slabs available again if they still have blocks.
func (a *Arena) EndDrain() {
	for i := len(*a.slabs) - 1; i >= 0; i-- {
		number := (*a.slabs)[i]
		switch s := all.info(number); {
		case !s.draining:
		case s.live == 0:
			a.drop(number, s)
		default:
			s.draining = false
			a.link(number, s)
		}
	}
}
