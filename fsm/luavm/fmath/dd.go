package fmath

import "math"

// dd is a double-double number: the unevaluated sum hi + lo, with about 106 significant bits.
// Every operation returns it normalized, so hi is the sum rounded to the nearest float64.
// Operands must be finite and far from overflow.
type dd struct{ hi, lo float64 }

// sum returns a + b exactly.
func sum(a, b float64) dd {
	s := a + b
	fromB := s - a
	return dd{s, (a - (s - fromB)) + (b - fromB)}
}

// orderedSum returns a + b exactly, provided that |a| >= |b| or a is zero.
func orderedSum(a, b float64) dd {
	s := a + b
	return dd{s, b - (s - a)}
}

// product returns a * b exactly.
func product(a, b float64) dd {
	p := float64(a * b)
	return dd{p, math.FMA(a, b, -p)}
}

func (a dd) neg() dd { return dd{-a.hi, -a.lo} }

// add returns a + b. The error is about 2^-105 of the larger operand, not of the result.
func (a dd) add(b dd) dd {
	s := sum(a.hi, b.hi)
	return orderedSum(s.hi, s.lo+(a.lo+b.lo))
}

func (a dd) mul(b dd) dd {
	p := product(a.hi, b.hi)
	return orderedSum(p.hi, math.FMA(a.hi, b.lo, math.FMA(a.lo, b.hi, p.lo)))
}

func (a dd) mulFloat(b float64) dd {
	p := product(a.hi, b)
	return orderedSum(p.hi, math.FMA(a.lo, b, p.lo))
}

// mulAdd returns a*b + c, provided that |c| >= |a*b| or c is zero.
func (a dd) mulAdd(b, c dd) dd {
	p := product(a.hi, b.hi)
	s := orderedSum(c.hi, p.hi)
	return orderedSum(s.hi, s.lo+math.FMA(a.hi, b.lo, math.FMA(a.lo, b.hi, p.lo+c.lo)))
}

// div returns a / b for a nonzero b.
func (a dd) div(b dd) dd {
	q := float64(a.hi / b.hi)
	remainder := math.FMA(-q, b.lo, math.FMA(-q, b.hi, a.hi)+a.lo)
	return orderedSum(q, float64(remainder/b.hi))
}

// sqrt returns the square root of a >= 0.
func (a dd) sqrt() dd {
	if a.hi == 0 {
		return dd{}
	}
	s := math.Sqrt(a.hi)
	return orderedSum(s, float64((math.FMA(-s, s, a.hi)+a.lo)/(s+s)))
}

// series holds the coefficients of a truncated power series, highest degree first. The terms in
// small contribute less than 2^-29 of the sum, so float64 arithmetic is precise enough for them.
type series struct {
	small []float64
	large []dd
}

// at evaluates the series by Horner's rule. Each term must be smaller than the one before it.
func (s *series) at(x dd) dd {
	var v dd
	for _, c := range s.small {
		v.hi = math.FMA(v.hi, x.hi, c)
	}
	for _, c := range s.large {
		v = v.mulAdd(x, c)
	}
	return v
}
