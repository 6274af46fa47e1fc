package script

import (
	"math"

	"github.com/quorate/quorate/fsm/luavm"
)

// This file implements Lua's math.random and math.randomseed. Each run starts from Call.Seed, so
// all replicas that run a script get the same numbers.

// rand48 is the generator that POSIX specifies as lrand48, which Redis uses for math.random.
type rand48 uint64

// next returns a number in [0, 1).
func (r *rand48) next() float64 {
	*r = (*r*0x5deece66d + 0xb) & (1<<48 - 1)
	return float64(*r>>17%math.MaxInt32) / math.MaxInt32
}

func (b *sandbox) mathRandom(s *luavm.State) int {
	r, low := b.random.next(), 1
	switch s.Top() {
	case 0:
		return s.Return(luavm.Number(r))
	case 1:
	case 2:
		low = s.CheckInt(1)
	default:
		s.Errorf("wrong number of arguments")
	}
	high := s.CheckInt(s.Top())
	if low > high {
		s.ArgError(s.Top(), "interval is empty")
	}
	width := int32(high - low + 1) // overflows as in Redis
	return s.Return(luavm.Number(math.Floor(r*float64(width)) + float64(low)))
}

func (b *sandbox) mathRandomSeed(s *luavm.State) int {
	b.random = rand48(uint32(s.CheckInt(1)))<<16 | 0x330e
	return 0
}
