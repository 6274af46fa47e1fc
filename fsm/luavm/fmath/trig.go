package fmath

import (
	"math"
	"math/bits"
)

// This file implements sine, cosine and tangent for Lua scripts. Replicas must compute the same
// bits on every architecture, which Go's math package does not guarantee. The float64 conversions
// keep the compiler from fusing operations. A dd is a double-double number: the sum hi + lo, with
// about 106 significant bits.

// The circle is divided into 2^turnBits steps. sinTable covers the first quarter.
const (
	turnBits    = 8
	quarterTurn = 1 << turnBits / 4
)

// tinyAngle is a bound below which sin(x), tan(x), asin(x) and sinh(x) round to x, and cos(x) and
// cosh(x) to 1.
const tinyAngle = 0x1p-28

// Sin returns the sine of x radians, or -NaN if x is infinite.
func Sin(x float64) float64 {
	switch {
	case math.IsNaN(x) || isInf(x):
		return trigNaN(x)
	case math.Abs(x) < tinyAngle:
		return x
	}
	a := reduce(x)
	return a.sin(0).hi
}

// Cos returns the cosine of x radians, or -NaN if x is infinite.
func Cos(x float64) float64 {
	switch {
	case math.IsNaN(x) || isInf(x):
		return trigNaN(x)
	case math.Abs(x) < tinyAngle:
		return 1
	}
	a := reduce(x)
	return a.sin(quarterTurn).hi
}

// Tan returns the tangent of x radians, or -NaN if x is infinite.
func Tan(x float64) float64 {
	switch {
	case math.IsNaN(x) || isInf(x):
		return trigNaN(x)
	case math.Abs(x) < tinyAngle:
		return x
	}
	a := reduce(x)
	return a.sin(0).div(a.sin(quarterTurn)).hi
}

// trigNaN returns the result of Sin, Cos and Tan for an argument that is not finite.
func trigNaN(x float64) float64 {
	if isInf(x) {
		return negativeNaN()
	}
	return quiet(x)
}

// angle is a whole number of steps plus a remainder r of at most half a step.
type angle struct {
	steps      int
	sinR, cosR dd
}

// sin returns the sine of the angle advanced by offset steps.
func (a *angle) sin(offset int) dd {
	n := a.steps + offset
	return a.sinR.mulAdd(sinOfSteps(n+quarterTurn), a.cosR.mul(sinOfSteps(n)))
}

// sinOfSteps returns the sine of n steps.
func sinOfSteps(n int) dd {
	i := n & (2*quarterTurn - 1)
	v := sinTable[min(i, 2*quarterTurn-i)]
	if n&(2*quarterTurn) != 0 {
		return v.neg()
	}
	return v
}

// reduce converts x radians to an angle. x is finite and not below tinyAngle in magnitude.
func reduce(x float64) angle {
	steps, r := 0, dd{hi: math.Abs(x)}
	if r.hi > math.Pi/(4*quarterTurn) {
		steps, r = nearestStep(x)
	}
	if x < 0 {
		steps, r = -steps, r.neg()
	}
	square := r.mul(r)
	return angle{steps, sinSeries.at(square).mul(r), cosSeries.at(square)}
}

// nearestStep returns the step nearest to |x| modulo a full turn, and the remainder in radians.
//
// This is the method of Payne and Hanek. With |x| = m * 2^e, the bits of 1/(2π) down to 2^-e
// contribute only whole turns. The next 192 bits times m give the fraction of a turn to within
// 2^-139. No float64 is closer than 2^-64 turns to a multiple of π/2, so at least 75 bits are
// correct even in the worst case.
func nearestStep(x float64) (steps int, r dd) {
	m, e := split(x)
	w, shift := turnsPerRadian[(e+64)/64:], uint(e+64)%64
	carry, low := bits.Mul64(m, w[2]<<shift|w[3]>>(64-shift))
	high, middle := bits.Mul64(m, w[1]<<shift|w[2]>>(64-shift))
	middle, carry = bits.Add64(middle, carry, 0)
	high += m*(w[0]<<shift|w[1]>>(64-shift)) + carry

	// The top bits are the step. The rest, read as a signed number, is the remainder. Each of its
	// three parts has at most 53 bits and converts exactly. The first two cancel exactly when the
	// remainder is small and negative.
	steps = int((high + 1<<(63-turnBits)) >> (64 - turnBits))
	a := float64(float64(int64(high<<turnBits)>>(turnBits+3)) * 0x1p-61)
	b := float64(float64(int64(high&7<<50|middle>>14)) * 0x1p-114)
	c := float64(float64(int64(middle&(1<<14-1)<<39|low>>25)) * 0x1p-167)
	return steps, orderedSum(a, b).add(dd{hi: c}).mul(twoPi)
}
