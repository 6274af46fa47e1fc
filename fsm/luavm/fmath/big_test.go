package fmath

import (
	"math"
	"math/big"
	"sync"
)

// This file is the reference implementation in math/big. It shares no table with the package.

// precision is the number of bits of the reference values.
const precision = 192

// widePrecision is enough to reduce the largest float64 modulo 2π.
const widePrecision = 1408

func num(x float64) *big.Float { return new(big.Float).SetPrec(precision).SetFloat64(x) }

func add(a, b *big.Float) *big.Float { return new(big.Float).Add(a, b) }
func sub(a, b *big.Float) *big.Float { return new(big.Float).Sub(a, b) }
func mul(a, b *big.Float) *big.Float { return new(big.Float).Mul(a, b) }
func quo(a, b *big.Float) *big.Float { return new(big.Float).Quo(a, b) }
func neg(a *big.Float) *big.Float    { return new(big.Float).Neg(a) }
func root(a *big.Float) *big.Float   { return new(big.Float).Sqrt(a) }

func shifted(a *big.Float, n int) *big.Float { return new(big.Float).SetMantExp(a, n) }

func rounded(a *big.Float) float64 {
	f, _ := a.Float64()
	return f
}

// bigSeries sums a series whose term k is term k-1 times x times ratio(k), at first's precision.
func bigSeries(first, x *big.Float, ratio func(k float64) (numerator, denominator float64)) *big.Float {
	total, term := first, first
	for k := 1.0; term.Sign() != 0 && total.MantExp(nil)-term.MantExp(nil) < int(first.Prec()); k++ {
		n, d := ratio(k)
		term = quo(mul(mul(term, x), big.NewFloat(n)), big.NewFloat(d))
		total = add(total, term)
	}
	return total
}

func oddRatio(k float64) (numerator, denominator float64) { return k + k - 1, k + k + 1 }

func bigAtanh(x *big.Float) *big.Float     { return bigSeries(x, mul(x, x), oddRatio) }
func bigAtanSmall(x *big.Float) *big.Float { return bigSeries(x, neg(mul(x, x)), oddRatio) }

// widePi computes π by Machin's formula.
var widePi = sync.OnceValue(func() *big.Float {
	one := num(1).SetPrec(widePrecision)
	return sub(shifted(bigAtanSmall(quo(one, num(5))), 4), shifted(bigAtanSmall(quo(one, num(239))), 2))
})

var (
	bigLn2  = sync.OnceValue(func() *big.Float { return shifted(bigAtanh(quo(num(1), num(3))), 1) })
	bigLn10 = sync.OnceValue(func() *big.Float { return bigLog(num(10)) })
)

func bigPi() *big.Float { return num(0).Set(widePi()) }

func bigExp(x *big.Float) *big.Float {
	n := math.Round(max(-5000, min(rounded(x)/math.Ln2, 5000)))
	if math.Abs(n) == 5000 {
		return shifted(num(1), int(n)) // far outside the range of float64
	}
	r := sub(x, mul(num(n), bigLn2()))
	return shifted(bigSeries(num(1), r, func(k float64) (_, _ float64) { return 1, k }), int(n))
}

func bigLog(x *big.Float) *big.Float {
	e := mul(x, num(math.Sqrt2)).MantExp(nil) - 1
	m := shifted(x, -e)
	return add(mul(num(float64(e)), bigLn2()), shifted(bigAtanh(quo(sub(m, num(1)), add(m, num(1)))), 1))
}

func bigSin(x *big.Float) *big.Float {
	halfTurns, _ := quo(x, widePi()).Int(nil)
	r := num(0).Set(sub(x, mul(new(big.Float).SetInt(halfTurns), widePi())))
	if halfTurns.Bit(0) != 0 {
		r = neg(r)
	}
	return bigSeries(r, mul(r, r), func(k float64) (_, _ float64) { return -1, (k + k) * (k + k + 1) })
}

func bigCos(x *big.Float) *big.Float { return bigSin(add(x, shifted(widePi(), -1))) }

func bigAtan(x *big.Float) *big.Float {
	const halvings = 4
	for range halvings {
		x = quo(x, add(num(1), root(add(num(1), mul(x, x)))))
	}
	return shifted(bigAtanSmall(x), halvings)
}

func bigAtan2(y, x *big.Float) *big.Float {
	if x.Sign() == 0 {
		return mul(bigPi(), num(float64(y.Sign())/2))
	}
	a := bigAtan(quo(y, x))
	switch {
	case x.Sign() > 0:
		return a
	case y.Sign() < 0:
		return sub(a, bigPi())
	}
	return add(a, bigPi())
}

func bigSinh(x *big.Float) *big.Float {
	if x.MantExp(nil) <= 0 {
		return bigSeries(x, mul(x, x), func(k float64) (_, _ float64) { return 1, (k + k) * (k + k + 1) })
	}
	return shifted(sub(bigExp(x), bigExp(neg(x))), -1)
}

func bigCosh(x *big.Float) *big.Float { return shifted(add(bigExp(x), bigExp(neg(x))), -1) }
