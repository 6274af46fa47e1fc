package fmath

import "math"

// The hyperbolic functions round after each operation of their identities on purpose: glibc does
// too, and a more precise evaluation would agree with it less often.

// oneSided is a bound above which e^-x is negligible beside e^x.
const oneSided = 22

// Sinh returns the hyperbolic sine of x, with an error below 3 ULP.
func Sinh(x float64) float64 {
	a := math.Abs(x)
	switch {
	case math.IsNaN(x):
		return quiet(x)
	case a < tinyAngle:
		return x
	case a >= oneSided:
		return math.Copysign(halfExp(a), x)
	}
	// With t = e^a - 1, 2*sinh(a) = t + t/(t+1) = 2t - t²/(t+1).
	t := expm1(a)
	var twice float64
	if a < 1 {
		twice = t + t - float64(float64(t*t)/(t+1))
	} else {
		twice = t + float64(t/(t+1))
	}
	return math.Copysign(float64(twice/2), x)
}

// Cosh returns the hyperbolic cosine of x, with an error below 2 ULP.
func Cosh(x float64) float64 {
	a := math.Abs(x)
	switch {
	case math.IsNaN(x):
		return quiet(x)
	case a < tinyAngle:
		return 1
	case a >= oneSided:
		return halfExp(a)
	case a < math.Ln2/2:
		// With t = e^a - 1, cosh(a) = 1 + t²/(2(t+1)).
		t := expm1(a)
		return 1 + float64(float64(t*t)/float64(2*(t+1)))
	}
	t := Exp(a)
	return float64((t + float64(1/t)) / 2)
}

// Tanh returns the hyperbolic tangent of x, with an error below 3 ULP.
func Tanh(x float64) float64 {
	a := math.Abs(x)
	switch {
	case math.IsNaN(x):
		return quiet(x)
	case a < 0x1p-55:
		return x
	case a >= oneSided:
		return math.Copysign(1, x)
	case a < 1:
		t := expm1(-(a + a))
		return math.Copysign(float64(t/(t+2)), x)
	}
	return math.Copysign(1-float64(2/(expm1(a+a)+2)), x)
}

// halfExp returns e^a / 2, which is finite for slightly larger a than e^a is.
func halfExp(a float64) float64 {
	if t := Exp(a); !isInf(t) {
		return float64(t / 2)
	}
	root := Exp(float64(a / 2))
	return float64(float64(root/2) * root)
}
