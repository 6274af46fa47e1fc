package fmath

import (
	"flag"
	"math"
	"math/big"
	"testing"

	"github.com/quorate/quorate/test/seeds"
)

var effort = flag.Int("effort", 1, "multiply the number of random arguments by this factor")

// TestAccuracy compares random results with math/big.
func TestAccuracy(t *testing.T) {
	for _, f := range functions {
		s, largest := source{seeds.New(t)}, 0.0
		for range 600 * *effort {
			x, y := either(f.ordinary, f.wide)(&s)
			largest = max(largest, f.check(t, x, y))
		}
		t.Logf("%-5s largest error %.3f ULP", f.name, largest)
	}
}

// check compares one result with the reference and returns its error in ULP.
func (f *function) check(t *testing.T, x, y float64) (ulps float64) {
	t.Helper()
	got, exact := f.call(x, y), f.reference(num(x), num(y))
	want := rounded(exact)
	if math.IsNaN(got) || isInf(got) || isInf(want) {
		ulps = float64(distance(got, want))
	} else {
		ulps = math.Abs(rounded(shifted(sub(num(got), exact), min(53-exact.MantExp(nil), 1074))))
	}
	if !identical(got, want) && (f.maxError == 0 || ulps >= f.maxError) {
		t.Errorf("%s(%v, %v) = %v, want %v", f.name, x, y, got, want)
	}
	return ulps
}

// TestWorkingPrecision checks the values before the final rounding. A loss of precision there would
// change too few results for TestAccuracy to notice.
func TestWorkingPrecision(t *testing.T) {
	s := source{seeds.New(t)}
	f := func(name string, bits int, draw distribution, compute func(x float64) (dd, *big.Float)) {
		worst := precision
		for range 500 * *effort {
			x, _ := draw(&s)
			got, want := compute(x)
			if d := sub(add(num(got.hi), num(got.lo)), want); d.Sign() != 0 {
				worst = min(worst, -quo(d, want).MantExp(nil))
			}
		}
		report := t.Logf
		if worst < bits {
			report = t.Errorf
		}
		report("%s has %d correct bits (floor %d)", name, worst, bits)
	}
	f("exp", 84, between(-746, 710), func(x float64) (dd, *big.Float) {
		v, n := expScaled(dd{hi: x})
		return v, shifted(bigExp(num(x)), -n)
	})
	// Pow multiplies the relative error of the logarithm by up to 746.
	f("log", 94, either(positive, between(0.5, 2)), func(x float64) (dd, *big.Float) {
		return log(x), bigLog(num(x))
	})
	f("sin", 80, magnitudes(-28, 1023), func(x float64) (dd, *big.Float) {
		a := reduce(x)
		return a.sin(0), bigSin(num(x))
	})
	f("atan", 90, between(0, 1), func(x float64) (dd, *big.Float) {
		return atanOfRatio(dd{hi: x}, dd{hi: 1}), bigAtan(num(x))
	})
}

// TestBoundaries checks the neighbors of arguments at which a function changes its method, its
// table entry or the class of its result.
func TestBoundaries(t *testing.T) {
	f := func(names []string, points ...float64) {
		for _, name := range names {
			for _, x := range points {
				for _, near := range []float64{math.Nextafter(x, 0), x, math.Nextafter(x, x+x)} {
					named(name).check(t, near, 0)
				}
			}
		}
	}
	f([]string{"exp"}, 0x1p-60, 0x1p-52, -0x1p-53, math.Ln2/128, -math.Ln2/128, math.Ln2,
		1024*math.Ln2, 710, -1022*math.Ln2, -1074*math.Ln2, -1075*math.Ln2, -746)
	f([]string{"log", "log10"}, 1, 2, 0.5, math.Sqrt2, 1/math.Sqrt2, 1+0x1p-8, 1-0x1p-8, 0x1p-1022)
	f([]string{"asin", "acos"}, tinyAngle, 0x1p-60, 0x1p-7, 1/math.Sqrt2, 1-0x1p-53, -1+0x1p-53)
	f([]string{"atan"}, 0x1p-64, 0x1p-65, 0x1p-7, 0x3p-7, 1, 0x1p7, 0x1p64, 0x1p65)
	f([]string{"sinh", "cosh", "tanh"}, 0x1p-55, tinyAngle, 0x1p-27, 0x1p-26, math.Ln2/2, 1, oneSided,
		1024*math.Ln2, 1025*math.Ln2)

	trig := []string{"sin", "cos", "tan"}
	const closestToRightAngle = 6381956970095103 * 0x1p797
	f(trig, tinyAngle, 1e22, closestToRightAngle, math.Nextafter(math.MaxFloat64, 0))
	for halfSteps := 1.0; halfSteps <= 8*quarterTurn; halfSteps++ {
		f(trig[:1], halfSteps*(math.Pi/(4*quarterTurn)))
	}
	for quarters := 1.0; quarters <= 32; quarters++ {
		f(trig, quarters*(math.Pi/2))
	}
}

// TestSubnormalResults checks that results are rounded once, not first to 53 bits.
func TestSubnormalResults(t *testing.T) {
	s := source{seeds.New(t)}
	for range 200 {
		named("exp").check(t, s.uniform(-712, -708), 0)
		named("pow").check(t, 10, s.uniform(-309, -307))
		named("pow").check(t, float64(s.integer(1<<17, 1<<18))*0x1p-359, 3)
		named("atan2").check(t, s.magnitude(-1025, -1021), s.uniform(1, 2))
		named("ldexp").check(t, float64(s.integer(1, 64)), float64(s.integer(-1082, -1074)))
		named("fmod").check(t, s.magnitude(-1074, 1023), s.magnitude(-1074, -1020))
	}
}

func named(name string) *function {
	for i := range functions {
		if functions[i].name == name {
			return &functions[i]
		}
	}
	panic("no function " + name)
}
