package fmath

import "math"

// This file implements logarithms for Lua scripts. Replicas must compute the same bits on every
// architecture, which Go's math package does not guarantee. The float64 conversions keep the
// compiler from fusing operations. A dd is a double-double number: the sum hi + lo, with about 106
// significant bits.

// The points of logTable are i/logSteps for logFirst <= i < 2*logFirst, which covers 1/√2 to √2.
const (
	logSteps = 128
	logFirst = 91
)

// Log returns the natural logarithm of x, or -NaN if x < 0.
func Log(x float64) float64 {
	switch {
	case math.IsNaN(x):
		return quiet(x)
	case x < 0:
		return negativeNaN()
	case x == 0:
		return math.Inf(-1)
	case isInf(x):
		return x
	}
	return log(x).hi
}

// Log10 returns the decimal logarithm of x, or +NaN if x < 0. The error is below 2 ULP, and the
// result is exact for the float64 nearest to each power of ten that is not subnormal.
func Log10(x float64) float64 {
	switch {
	case x < 0:
		return positiveNaN()
	case x == 0 || isInf(x) || math.IsNaN(x):
		return Log(x)
	}
	// log10(m * 2^e) = e*log10(2) + ln(m)*log10(e). The terms cannot cancel if m is on the same
	// side of 1 as x. The product with log10Of2High is exact.
	m, e := math.Frexp(x)
	if x >= 1 {
		m, e = m+m, e-1
	}
	n := float64(e)
	return float64(n*log10Of2High) + (float64(n*log10Of2Low) + float64(log(m).hi*math.Log10E))
}

// log returns ln|x| for a finite, nonzero x.
//
// With |x| = m * 2^e and c the table point nearest to m, ln(m) = ln(c) + 2*atanh((m-c) / (m+c)).
// Near x = 1, e is 0 and c is 1, so the result keeps its relative precision.
func log(x float64) dd {
	integer, e := split(x)
	m := float64(float64(int64(integer)) * 0x1p-52)
	e += fractionBits
	if m > math.Sqrt2 {
		m, e = float64(m/2), e+1
	}
	i := int(math.FMA(m, logSteps, 0.5))
	c := float64(float64(i) / logSteps)
	s := dd{hi: m - c}.div(sum(m, c))
	base := ln2.mulFloat(float64(e)).add(logTable[i-logFirst])
	return atanhSeries.at(s.mul(s)).mulAdd(dd{s.hi + s.hi, s.lo + s.lo}, base)
}
