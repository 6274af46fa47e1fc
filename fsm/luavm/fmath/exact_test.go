package fmath

import (
	"math"
	"math/big"
	"testing"
)

// TestKnownResults pins results observed in Redis, for machines that cannot run the comparison.
func TestKnownResults(t *testing.T) {
	inf, nan, minusNaN, minusZero := math.Inf(1), positiveNaN(), negativeNaN(), math.Copysign(0, -1)
	f := func(name string, x, y, want float64) {
		t.Helper()
		if got := named(name).call(x, y); !identical(got, want) {
			t.Errorf("%s(%s, %s) = %s, want %s", name, show(x), show(y), show(got), show(want))
		}
	}
	f("pow", 10, 23, 1.0000000000000001e23)
	f("pow", 3, 34, 16677181699666570)
	f("pow", 1.1, 10, 2.5937424601000023)
	f("pow", 4, 0.5, 2)
	f("pow", 27, 1.0/3, 3)
	f("pow", -2, -1075, minusZero)
	f("pow", -8, 1.0/3, minusNaN)
	f("pow", -inf, 0.5, inf)
	f("pow", minusZero, -3, -inf)
	f("pow", -1, inf, 1)
	f("pow", nan, 0, 1)
	f("pow", 1, nan, 1)
	f("pow", minusNaN, 2, minusNaN)
	f("pow", minusNaN, 3, nan)
	f("exp", 1, 0, math.E)
	f("log", math.E, 0, 1)
	f("log", 1, 0, 0)
	f("log", minusZero, 0, -inf)
	f("log", -1, 0, minusNaN)
	f("log10", -1, 0, nan)
	f("sqrt", -1, 0, minusNaN)
	f("sqrt", minusZero, 0, minusZero)
	f("sin", 1e22, 0, -0.8522008497671888)
	f("sin", inf, 0, minusNaN)
	f("cos", -inf, 0, minusNaN)
	f("tan", inf, 0, minusNaN)
	f("asin", 2, 0, nan)
	f("acos", 2, 0, nan)
	f("acos", 1, 0, 0)
	f("acos", -1, 0, math.Pi)
	f("atan2", minusZero, minusZero, -math.Pi)
	f("atan2", inf, -inf, 3*math.Pi/4)
	f("fmod", 1, 0, minusNaN)
	f("fmod", -6, 3, minusZero)
}

// TestIntegerPowers checks all powers of small integers up to a little over 64 bits, and the roots
// that lead back to the base.
func TestIntegerPowers(t *testing.T) {
	for base := 2.0; base <= 1000; base++ {
		for n, exact := 1.0, num(base); exact.MantExp(nil) < 80; n, exact = n+1, mul(exact, num(base)) {
			want := rounded(new(big.Float).SetMode(big.ToNearestAway).SetPrec(53).Set(exact))
			if got := Pow(base, n); got != want {
				t.Errorf("Pow(%v, %v) = %v, want %v", base, n, got, want)
			}
			if got := Pow(-base, n); got != want*float64(1-int(n)%2*2) {
				t.Errorf("Pow(%v, %v) = %v, want magnitude %v", -base, n, got, want)
			}
			if got := Pow(base*base*base*base, n/4); exact.MinPrec() <= 53 && got != want {
				t.Errorf("Pow(%v^4, %v) = %v, want %v", base, n/4, got, want)
			}
		}
	}
}

func TestPowersOfTwo(t *testing.T) {
	for n := -2100; n <= 2100; n++ {
		want := rounded(shifted(num(1), n))
		for _, got := range []float64{Pow(2, float64(n)), Pow(0.5, float64(-n)), Ldexp(1, n)} {
			if got != want {
				t.Errorf("2^%d = %v, want %v", n, got, want)
			}
		}
	}
	if high, low := Ldexp(1, math.MaxInt), Ldexp(1, math.MinInt); !isInf(high) || low != 0 {
		t.Errorf("Ldexp with extreme exponents = %v and %v, want +Inf and 0", high, low)
	}
}

func TestPowersOfTen(t *testing.T) {
	for n := -323.0; n <= 308; n++ {
		named("pow").check(t, 10, n)
		if got := Log10(Pow(10, n)); n >= -307 && got != n {
			t.Errorf("Log10(10^%v) = %v", n, got)
		}
	}
}
