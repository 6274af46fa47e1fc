package fmath

import (
	"math"
	"math/big"
)

// function describes one exported function to the tests. Functions of one argument ignore y.
type function struct {
	name      string // in Lua's math library
	call      func(x, y float64) float64
	reference func(x, y *big.Float) *big.Float
	// ordinary draws arguments such as scripts use, and wide draws them from the whole domain.
	ordinary, wide func(s *source) (x, y float64)
	maxError       float64 // in ULP; 0 requires correct rounding
	minAgreement   float64 // percentage of results that are identical to those of Redis
}

var functions = []function{
	{"pow", Pow, bigPow, ordinaryPow, widePow, 0, 99.7},
	{"exp", unary(Exp), unary(bigExp), between(-20, 20), either(between(-750, 712), magnitudes(-64, 10)), 0, 99.7},
	{"log", unary(Log), unary(bigLog), between(0, 100), positive, 0, 99.8},
	{"log10", unary(Log10), unary(bigLog10), between(0, 100), positive, 2, 99.8},
	{"sin", unary(Sin), unary(bigSin), between(-10, 10), angles, 0, 99.6},
	{"cos", unary(Cos), unary(bigCos), between(-10, 10), angles, 0, 99.6},
	{"tan", unary(Tan), unary(bigTan), between(-10, 10), angles, 0, 99.5},
	{"asin", unary(Asin), unary(bigAsin), between(-1, 1), sines, 0, 99.6},
	{"acos", unary(Acos), unary(bigAcos), between(-1, 1), sines, 0, 99.7},
	{"atan", unary(Atan), unary(bigAtan), between(-10, 10), magnitudes(-70, 70), 0, 99.7},
	{"atan2", Atan2, bigAtan2, between(-10, 10), either(magnitudes(-40, 40), anyFinite), 0, 99.7},
	{"sinh", unary(Sinh), unary(bigSinh), between(-5, 5), hyperbolic, 3, 97.5},
	{"cosh", unary(Cosh), unary(bigCosh), between(-5, 5), hyperbolic, 2, 99.5},
	{"tanh", unary(Tanh), unary(bigTanh), between(-5, 5), hyperbolic, 3, 99.2},
	{"sqrt", unary(Sqrt), unary(root), between(0, 100), positive, 0, 100},
	{"fmod", Fmod, bigFmod, between(-100, 100), either(magnitudes(-70, 70), anyFinite), 0, 100},
	{"ldexp", ldexp, bigLdexp, between(-60, 60), wideLdexp, 0, 100},
}

func unary[T any](f func(T) T) func(x, y T) T { return func(x, _ T) T { return f(x) } }

// ldexp converts n as Redis does on x86-64: to a 64-bit integer, of which it keeps the low half.
func ldexp(x, n float64) float64 {
	if math.Abs(n) < 1<<63 {
		return Ldexp(x, int(int32(int64(n))))
	}
	return Ldexp(x, 0)
}

func bigLog10(x *big.Float) *big.Float    { return quo(bigLog(x), bigLn10()) }
func bigTan(x *big.Float) *big.Float      { return quo(bigSin(x), bigCos(x)) }
func bigAsin(x *big.Float) *big.Float     { return bigAtan2(x, root(sub(num(1), mul(x, x)))) }
func bigAcos(x *big.Float) *big.Float     { return bigAtan2(root(sub(num(1), mul(x, x))), x) }
func bigTanh(x *big.Float) *big.Float     { return quo(bigSinh(x), bigCosh(x)) }
func bigLdexp(x, n *big.Float) *big.Float { return shifted(x, int(rounded(n))) }

func bigPow(x, y *big.Float) *big.Float {
	p := bigExp(mul(y, bigLog(new(big.Float).Abs(x))))
	if n, _ := y.Int(nil); x.Sign() < 0 && n.Bit(0) != 0 {
		p = neg(p)
	}
	p.SetPrec(precision - 32) // drops the error of the reference, so that ties are exact
	if p.MinPrec() == 54 && p.MantExp(nil) > -1022 && rounded(y) != 2 {
		p.SetMode(big.ToNearestAway).SetPrec(53) // the tie rule of powInteger
	}
	return p
}

func bigFmod(x, y *big.Float) *big.Float {
	a, _ := shifted(x, 1074).Int(nil)
	b, _ := shifted(y, 1074).Int(nil)
	if a.Rem(a, b).Sign() == 0 {
		return mul(x, num(0))
	}
	return shifted(num(0).SetInt(a), -1074)
}

// source generates arguments with SplitMix64. The sequence is the same on every platform and with
// every Go version, which TestChecksum relies on.
type source struct{ state uint64 }

func (s *source) next() uint64 {
	s.state += 0x9e3779b97f4a7c15
	z := s.state
	z = (z ^ z>>30) * 0xbf58476d1ce4e5b9
	z = (z ^ z>>27) * 0x94d049bb133111eb
	return z ^ z>>31
}

// integer returns a value from low to high, inclusive.
func (s *source) integer(low, high int) int { return low + int(s.next()%uint64(high-low+1)) }

func (s *source) uniform(low, high float64) float64 {
	return math.FMA(float64(s.next()>>11|1), (high-low)/(1<<53), low)
}

// magnitude returns a nonzero value of either sign with a binary exponent from low to high.
func (s *source) magnitude(low, high int) float64 {
	m := math.Float64frombits(s.next()&(signBit|(implicitBit-1)) | exponentBias<<fractionBits)
	return rounded(shifted(num(m), s.integer(low, high)))
}

type distribution = func(s *source) (x, y float64)

var (
	anyFinite  = magnitudes(-1074, 1023)
	angles     = either(magnitudes(-32, 32), magnitudes(32, 1023))
	hyperbolic = either(magnitudes(-60, 5), between(-712, 712))
	sines      = either(magnitudes(-64, -1), func(s *source) (x, y float64) {
		d := s.magnitude(-54, -2)
		return math.Copysign(1, d) - d, 0
	})
	positive = either(nearOne, func(s *source) (x, y float64) {
		return math.Abs(s.magnitude(-1074, 1023)), 0
	})
	ordinaryPow = either(
		func(s *source) (x, y float64) { return s.uniform(0, 100), s.uniform(-10, 10) },
		func(s *source) (x, y float64) {
			return float64(s.integer(-1000, 1000)|1) / 100, float64(s.integer(-30, 30))
		})
)

func between(low, high float64) distribution {
	return func(s *source) (x, y float64) { return s.uniform(low, high), s.uniform(low, high) }
}

func magnitudes(low, high int) distribution {
	return func(s *source) (x, y float64) { return s.magnitude(low, high), s.magnitude(low, high) }
}

func either(a, b distribution) distribution {
	return func(s *source) (x, y float64) {
		if s.next()&1 == 0 {
			return a(s)
		}
		return b(s)
	}
}

func nearOne(s *source) (x, y float64) { return 1 + s.magnitude(-52, -2), 0 }

// widePow spreads the results over the range of float64 and slightly beyond it.
func widePow(s *source) (x, y float64) {
	x, _ = positive(s)
	if x == 1 {
		x = 3
	}
	return x, s.uniform(-750, 712) / Log(x)
}

func wideLdexp(s *source) (x, n float64) {
	return s.magnitude(-1074, 1023), float64(s.integer(-2200, 2200))
}

// specials are arguments at which functions have special cases, with both signs.
func specials() (values []float64) {
	for _, x := range []float64{
		0, math.SmallestNonzeroFloat64, 0x1p-1022, 1e-300, 0.5, 1, 2, 3, 8, 1075, 0x1p53 - 1, 0x1p53,
		1e300, math.MaxFloat64, math.Inf(1), positiveNaN(),
		math.Float64frombits(infinityBits | quietBit | 0x123), // a quiet NaN with a payload
		math.Float64frombits(infinityBits | 0x456),            // a signaling NaN
	} {
		values = append(values, x, math.Float64frombits(math.Float64bits(x)|signBit))
	}
	return values
}

func identical(a, b float64) bool { return math.Float64bits(a) == math.Float64bits(b) }
