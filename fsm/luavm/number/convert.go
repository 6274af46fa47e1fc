package number

import "math"

// This file defines the numeric operations of Lua scripts whose results Go leaves to the processor,
// such as converting a float that is out of range. Replicas on different architectures must agree,
// so all of them compute what Redis computes on x86-64.

const quietBit = 1 << 51

// Invalid returns the NaN that x86-64 produces for an invalid operation such as 0/0. Its sign bit
// is set, so it prints as "-nan".
func Invalid() float64 { return math.Float64frombits(0xfff8 << 48) }

// PortableNaN returns the NaN that x86-64 produces when an operation on a and b has no numeric
// result. Other processors choose other bits, and scripts can print the sign.
func PortableNaN(a, b float64) float64 {
	switch {
	case math.IsNaN(a):
		return math.Float64frombits(math.Float64bits(a) | quietBit)
	case math.IsNaN(b):
		return math.Float64frombits(math.Float64bits(b) | quietBit)
	}
	return Invalid()
}

// Mod is Lua 5.1's % operator. The conversion prevents a fused multiply-add.
func Mod(a, b float64) float64 { return a - float64(math.Floor(a/b)*b) }

// Int64 truncates f. Like x86-64, it returns the smallest integer if f is out of range.
func Int64(f float64) int64 {
	if f >= -1<<63 && f < 1<<63 {
		return int64(f)
	}
	return math.MinInt64
}

// Int32 truncates f. Like x86-64, it returns the smallest integer if f is out of range.
func Int32(f float64) int32 {
	if f > math.MinInt32-1 && f < math.MaxInt32+1 {
		return int32(f)
	}
	return math.MinInt32
}

// Uint64 truncates f as C compilers for x86-64 do: negative numbers wrap around.
func Uint64(f float64) uint64 {
	if f >= 1<<63 {
		return uint64(Int64(f-1<<63)) ^ 1<<63
	}
	return uint64(Int64(f))
}
