package fmath

import "math"

// This file implements the exponential function for Lua scripts. Replicas must compute the same
// bits on every architecture, which Go's math package does not guarantee. The float64 conversions
// keep the compiler from fusing operations. A dd is a double-double number: the sum hi + lo, with
// about 106 significant bits.

// expSteps is the number of entries of expTable, which divides one binary order of magnitude.
const expSteps = 64

// Exp returns e^x.
func Exp(x float64) float64 {
	if math.IsNaN(x) {
		return quiet(x)
	}
	return exp(dd{hi: x})
}

// exp returns e^x rounded to a float64. x.hi may be infinite.
func exp(x dd) float64 {
	switch {
	case x.hi > 710:
		return math.Inf(1)
	case x.hi < -746:
		return 0
	case math.Abs(x.hi) < 0x1p-60:
		return 1
	}
	return scale(expScaled(x))
}

// expScaled returns v and n such that e^x = v * 2^n and v is roughly between 1 and 2.
//
// With x = k*ln(2)/64 + r and |r| <= ln(2)/128, e^x = 2^(k/64) * e^r.
func expScaled(x dd) (v dd, n int) {
	k := math.RoundToEven(float64(x.hi * (expSteps / math.Ln2)))
	octaves := float64(k / expSteps)
	// The leading bits cancel in the fused operation, so its result is exact.
	r := sum(math.FMA(-octaves, ln2.hi, x.hi), math.FMA(-octaves, ln2.lo, x.lo))
	i := int(k) & (expSteps - 1)
	return expTable[i].mul(expSeries.at(r)), (int(k) - i) / expSteps
}

// expm1 returns e^x - 1 for 2^-60 <= |x| <= 64, with an error of about 1 ULP.
//
// With x = k*ln(2) + r, e^x - 1 = 2^k * (e^r - 1) + (2^k - 1). Rounding e^r - 1 to a float64 first
// makes Sinh and Tanh agree with glibc more often than a correctly rounded result would.
func expm1(x float64) float64 {
	if math.Abs(x) < 0x1p-26 {
		// Subtracting 1 would cancel too many bits, and three terms of the series suffice.
		return math.FMA(float64(x*x), math.FMA(x, 1.0/6, 0.5), x)
	}
	k := math.RoundToEven(float64(x * math.Log2E))
	v, n := expScaled(ln2.mulFloat(-k).add(dd{hi: x}))
	reduced := v.mulFloat(powerOfTwo(n)).add(dd{hi: -1}).hi
	p := powerOfTwo(int(k))
	if k < -1 || k > fractionBits {
		return float64(p*(reduced+1)) - 1
	}
	return float64(p*reduced) + (p - 1)
}
