package slab

import (
	"math/bits"

	"github.com/quorate/quorate/internal/knob"
)

// Max is the size of the largest piece in bytes. Larger objects are fewer for the same
// memory, and better off on the heap.
const Max = 2048

// Largest returns Max, unless a test has lowered the size of large strings, which no piece may hold.
func Largest() int { return (knob.LargeString.Of(Max+1) - 1) &^ 15 }

// Sizes are multiples of grain, which is also the alignment. Every multiple from smallestBlock to
// fineSizes is a class. Above that, there are eight classes for each doubling.
const (
	grain, smallestBlock, fineSizes = 4, 8, 256

	fineClasses = (fineSizes-smallestBlock)/grain + 1
	classes     = fineClasses + 3*8
)

// Round returns the size of a piece that has room for n bytes, 0 < n <= Max.
func Round(n int) int {
	step := grain
	if n > fineSizes {
		step = 1 << (bits.Len(uint(n-1)) - 4)
	}
	return max((n+step-1)&^(step-1), smallestBlock)
}

// sizes are those of the classes.
var sizes = func() (s [classes]uint32) {
	size := 0
	for c := range s {
		size = Round(size + 1)
		s[c] = uint32(size)
	}
	return s
}()

// classOf returns the class of pieces with room for n bytes, 0 < n <= Max.
func classOf(n int) int {
	if n <= fineSizes {
		return max(n-smallestBlock+grain-1, 0) / grain
	}
	log := bits.Len(uint(n - 1)) // 9 for 257 to 512
	return fineClasses + 8*(log-9) + (n-1)>>(log-4) - 8
}
