package fmath

import (
	"math"
	"math/bits"
)

// Pow returns x^y, with the special cases of C99. It returns -NaN if x is finite and negative and
// y is finite and not an integer. If y is an integer above 2, a result that is exactly halfway
// between two normal float64 values rounds away from zero.
func Pow(x, y float64) float64 {
	switch {
	case math.IsNaN(x) || math.IsNaN(y):
		return powNaN(x, y)
	case y == 2:
		return float64(x * x)
	case !math.Signbit(x):
		return powPositive(x, y)
	case isOdd(y):
		return -powPositive(-x, y)
	case y != math.Floor(y) && x != 0 && !isInf(x):
		return negativeNaN()
	}
	return powPositive(-x, y)
}

// powNaN returns x^y if at least one operand is a NaN.
func powNaN(x, y float64) float64 {
	switch {
	case y == 0 && isQuiet(x), x == 1 && isQuiet(y):
		return 1
	case !math.IsNaN(x):
		return quiet(y)
	case isOdd(y):
		return quiet(math.Abs(x)) // glibc negates a negative base, even if it is a NaN
	}
	return quiet(x)
}

// powPositive returns x^y for x >= 0 and any y but NaN.
func powPositive(x, y float64) float64 {
	switch {
	case y == 0 || x == 1:
		return 1
	case x == 0 || isInf(x) || math.Abs(y) > 0x1p64:
		if (x > 1) == (y > 0) {
			return math.Inf(1)
		}
		return 0
	case y == 0.5:
		return math.Sqrt(x)
	}
	if math.Abs(y) <= 2048 {
		if n := int(y); float64(n) == y {
			if p, ok := powInteger(x, n); ok {
				return p
			}
		}
	}
	return exp(log(x).mulFloat(y))
}

// powInteger returns x^n for a finite x > 0 if the power has at most 54 significant bits. Those are
// the results that are representable or halfway between two float64 values. No approximation,
// however precise, could decide how to round the latter.
func powInteger(x float64, n int) (p float64, ok bool) {
	m, e := split(x)
	zeros := bits.TrailingZeros64(m)
	m, e = m>>zeros, (e+zeros)*n
	if m == 1 {
		return scale(dd{hi: 1}, e), true
	}
	if n < 0 || (bits.Len64(m)-1)*n > 53 {
		return 0, false
	}
	power := m
	for bit := bits.Len(uint(n)) - 2; bit >= 0; bit-- {
		power *= power // at most 54 bits, since power < 2^27 here
		if n>>bit&1 != 0 {
			var high uint64
			if high, power = bits.Mul64(power, m); high != 0 {
				return 0, false
			}
		}
		if power >= 1<<54 || bit > 0 && power >= 1<<27 {
			return 0, false
		}
	}
	if power >= 1<<53 {
		// power is odd, so this is a tie. glibc breaks ties by its own rounding errors, which point
		// upwards for most small bases, and for 10^23 in particular.
		return scale(dd{float64(int64(power + 1)), -1}, e), true
	}
	return scale(dd{hi: float64(int64(power))}, e), true
}

// isOdd reports whether y is an odd integer.
func isOdd(y float64) bool {
	return math.Abs(y) < 0x1p53 && y == math.Floor(y) && int64(y)&1 != 0
}

// isQuiet reports whether the NaN x is a quiet NaN rather than a signaling one.
func isQuiet(x float64) bool { return math.Float64bits(x)&quietBit != 0 }
