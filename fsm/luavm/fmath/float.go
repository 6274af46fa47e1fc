package fmath

import (
	"math"
	"math/bits"
)

// This file has the functions of Lua's math library that need no approximation, and helpers for the
// bits of a float64. All replicas must compute the same bits. Processors disagree about the sign of
// a NaN, which scripts can print, so each NaN is built explicitly. A dd is a double-double number:
// the sum hi + lo, with about 106 significant bits.

// The layout of a float64.
const (
	fractionBits = 52
	exponentBias = 1023
	signBit      = 1 << 63
	implicitBit  = 1 << fractionBits
	quietBit     = implicitBit >> 1
	infinityBits = 0x7ff << fractionBits
)

// Sqrt returns the square root of x, or -NaN if x < 0.
func Sqrt(x float64) float64 {
	switch {
	case math.IsNaN(x):
		return quiet(x)
	case x < 0:
		return negativeNaN()
	}
	return math.Sqrt(x)
}

// Ldexp returns x * 2^n, rounded once if the result is subnormal.
func Ldexp(x float64, n int) float64 {
	switch {
	case math.IsNaN(x):
		return quiet(x)
	case x == 0 || isInf(x):
		return x
	}
	const limit = 4096 // wider than the range of exponents, and safe from integer overflow
	m, e := split(x)
	return math.Copysign(scale(dd{hi: float64(int64(m))}, e+max(-limit, min(n, limit))), x)
}

// Fmod returns the exact remainder of x / y with the sign of x, or -NaN if x is infinite or y is
// zero.
func Fmod(x, y float64) float64 {
	switch {
	case math.IsNaN(x):
		return quiet(x)
	case math.IsNaN(y):
		return quiet(y)
	case y == 0 || isInf(x):
		return negativeNaN()
	case math.Abs(x) < math.Abs(y):
		return x
	}
	r, ex := split(x)
	m, ey := split(y)
	if r >= m {
		r -= m // both have 53 bits, so r < m now
	}
	// Long division of r * 2^(ex-ey) by m, in at most 33 steps.
	for left := ex - ey; left > 0 && r != 0; left -= 64 {
		n := uint(min(left, 64))
		_, r = bits.Div64(r>>(64-n), r<<n, m)
	}
	if r == 0 {
		return math.Copysign(0, x)
	}
	return math.Copysign(scale(dd{hi: float64(int64(r))}, ey), x)
}

// split returns m and e such that |x| = m * 2^e and m has exactly 53 bits. x is finite and nonzero.
func split(x float64) (m uint64, e int) {
	b := math.Float64bits(x) &^ signBit
	if b < implicitBit {
		n := fractionBits + 1 - bits.Len64(b)
		return b << n, 1 - exponentBias - fractionBits - n
	}
	return b&(implicitBit-1) | implicitBit, int(b>>fractionBits) - exponentBias - fractionBits
}

// scale returns v * 2^n rounded once to the nearest float64. v.hi is positive and not subnormal.
func scale(v dd, n int) float64 {
	b := math.Float64bits(v.hi)
	fraction, exponent := b&(implicitBit-1), int(b>>fractionBits)+n
	switch {
	case exponent > 2*exponentBias:
		return math.Inf(1)
	case exponent > 0:
		return math.Float64frombits(uint64(exponent)<<fractionBits | fraction)
	case exponent < -fractionBits:
		return 0
	}
	// The result is subnormal. Two extra bits record the sign of v.lo, which breaks a tie in v.hi.
	m, drop := (fraction|implicitBit)<<2, 3-exponent
	if v.lo > 0 {
		m++
	} else if v.lo < 0 {
		m--
	}
	odd := m >> drop & 1
	return math.Float64frombits((m + 1<<(drop-1) - 1 + odd) >> drop)
}

// powerOfTwo returns 2^n for -1022 <= n <= 1023.
func powerOfTwo(n int) float64 {
	return math.Float64frombits(uint64(n+exponentBias) << fractionBits)
}

func isInf(x float64) bool { return math.Abs(x) > math.MaxFloat64 }

// quiet returns the NaN x with its sign and payload, as a quiet NaN.
func quiet(x float64) float64 { return math.Float64frombits(math.Float64bits(x) | quietBit) }

// positiveNaN returns the NaN that Lua prints as "nan".
func positiveNaN() float64 { return math.Float64frombits(infinityBits | quietBit) }

// negativeNaN returns the NaN that Lua prints as "-nan".
func negativeNaN() float64 { return math.Float64frombits(signBit | infinityBits | quietBit) }
