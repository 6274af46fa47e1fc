package stdlib

import (
	"fmt"
	"math"
	"math/bits"

	"github.com/quorate/quorate/fsm/luavm"
	"github.com/quorate/quorate/fsm/luavm/syntax"
)

// openBit returns the 32-bit operations of Lua BitOp.
func openBit(s *luavm.State) *luavm.Table {
	return newLibrary(s, []Entry{
		{"tobit", mapBits(func(b uint32) uint32 { return b })},
		{"bnot", mapBits(func(b uint32) uint32 { return ^b })},
		{"bswap", mapBits(bits.ReverseBytes32)},
		{"lshift", shiftBits(func(b uint32, n int) uint32 { return b << n })},
		{"rshift", shiftBits(func(b uint32, n int) uint32 { return b >> n })},
		{"arshift", shiftBits(func(b uint32, n int) uint32 { return uint32(int32(b) >> n) })},
		{"rol", shiftBits(bits.RotateLeft32)},
		{"ror", shiftBits(func(b uint32, n int) uint32 { return bits.RotateLeft32(b, -n) })},
		{"band", combineBits(func(a, b uint32) uint32 { return a & b })},
		{"bor", combineBits(func(a, b uint32) uint32 { return a | b })},
		{"bxor", combineBits(func(a, b uint32) uint32 { return a ^ b })},
		{"tohex", bitToHex},
	})
}

// checkBits rounds an argument to an integer modulo 2^32. Adding 2^52+2^51 leaves that in the low
// bits of the sum.
func checkBits(s *luavm.State, n int) uint32 {
	return uint32(math.Float64bits(syntax.Add.Apply(s.CheckNumber(n), 1<<52+1<<51)))
}

func returnBits(s *luavm.State, b uint32) int { return s.Return(luavm.Int(int(int32(b)))) }

func mapBits(f func(uint32) uint32) luavm.Native {
	return func(s *luavm.State) int { return returnBits(s, f(checkBits(s, 1))) }
}

func shiftBits(f func(b uint32, n int) uint32) luavm.Native {
	return func(s *luavm.State) int { return returnBits(s, f(checkBits(s, 1), int(checkBits(s, 2)&31))) }
}

// combineBits checks the first argument, and then the others from the last one, as Redis does.
func combineBits(f func(a, b uint32) uint32) luavm.Native {
	return func(s *luavm.State) int {
		b := checkBits(s, 1)
		s.Spend(int64(s.Top() / 4))
		for i := s.Top(); i > 1; i-- {
			b = f(b, checkBits(s, i))
		}
		return returnBits(s, b)
	}
}

func bitToHex(s *luavm.State) int {
	b, digits, format := checkBits(s, 1), int64(8), "%08x"
	if s.Top() > 1 {
		digits = int64(int32(checkBits(s, 2)))
	}
	if digits < 0 {
		digits, format = -digits, "%08X"
	}
	return s.Return(s.NewString(fmt.Sprintf(format, b)[8-min(digits, 8):]))
}
