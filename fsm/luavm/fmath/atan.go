package fmath

import "math"

// This file implements the inverse trigonometric functions for Lua scripts. Replicas must compute
// the same bits on every architecture, which Go's math package does not guarantee. The float64
// conversions keep the compiler from fusing operations. A dd is a double-double number: the sum hi
// + lo, with about 106 significant bits.

// atanSteps is the number of intervals into which atanTable divides the range from 0 to 1.
const atanSteps = 64

// Asin returns the arcsine of x in radians, or +NaN if |x| > 1.
func Asin(x float64) float64 {
	switch {
	case math.IsNaN(x):
		return quiet(x)
	case math.Abs(x) > 1:
		return positiveNaN()
	case math.Abs(x) < tinyAngle:
		return x
	}
	return math.Copysign(direction(dd{hi: math.Abs(x)}, otherLeg(x)), x)
}

// Acos returns the arccosine of x in radians, or +NaN if |x| > 1.
func Acos(x float64) float64 {
	switch {
	case math.IsNaN(x):
		return quiet(x)
	case math.Abs(x) > 1:
		return positiveNaN()
	case math.Abs(x) < 0x1p-60:
		return math.Pi / 2
	}
	return direction(otherLeg(x), dd{hi: x})
}

// Atan returns the arctangent of x in radians.
func Atan(x float64) float64 { return Atan2(x, 1) }

// Atan2 returns the angle of the point (x, y) in radians, with the special cases of C99.
func Atan2(y, x float64) float64 {
	switch {
	case math.IsNaN(x):
		return quiet(x)
	case math.IsNaN(y):
		return quiet(y)
	}
	return math.Copysign(atan2Upper(math.Abs(y), x), y)
}

// atan2Upper is Atan2 for y >= 0.
func atan2Upper(y, x float64) float64 {
	switch {
	case isInf(y) && isInf(x):
		y, x = 1, math.Copysign(1, x)
	case y == 0 || isInf(x):
		if math.Signbit(x) {
			return math.Pi
		}
		return 0
	case x == 0 || isInf(y):
		return math.Pi / 2
	}
	// Only the ratio matters. Removing the common exponent rules out overflow and underflow.
	my, ey := split(y)
	mx, ex := split(x)
	const negligible = 64
	switch {
	case ey-ex > negligible:
		return math.Pi / 2
	case ex-ey > negligible && x < 0:
		return math.Pi
	case ex-ey > negligible:
		return float64(y / x)
	}
	y = float64(float64(int64(my)) * powerOfTwo(ey-ex))
	return direction(dd{hi: y}, dd{hi: math.Copysign(float64(int64(mx)), x)})
}

// otherLeg returns √(1 - x²) for |x| <= 1.
func otherLeg(x float64) dd { return sum(1, x).mul(sum(1, -x)).sqrt() }

// direction returns the angle of the point (x, y), where y >= 0 and the point is not the origin.
func direction(y, x dd) float64 {
	left := x.hi < 0
	if left {
		x = x.neg()
	}
	var a dd
	if y.hi <= x.hi {
		a = atanOfRatio(y, x)
	} else {
		a = halfPi.add(atanOfRatio(x, y).neg())
	}
	if left {
		a = pi.add(a.neg())
	}
	return a.hi
}

// atanOfRatio returns atan(y/x) for 0 <= y <= x.
//
// With c the table point nearest to y/x, atan(y/x) = atan(c) + atan(s), where
// s = (y - c*x) / (x + c*y). The series of atan(s)/s is that of atanh(s)/s, evaluated at -s².
func atanOfRatio(y, x dd) dd {
	i := int(math.FMA(float64(y.hi/x.hi), atanSteps, 0.5))
	c := float64(float64(i) / atanSteps)
	s := y.add(x.mulFloat(-c)).div(x.add(y.mulFloat(c)))
	return atanhSeries.at(s.mul(s).neg()).mulAdd(s, atanTable[i])
}
