package stdlib

import (
	"math"

	"github.com/quorate/quorate/fsm/luavm"
	"github.com/quorate/quorate/fsm/luavm/fmath"
	"github.com/quorate/quorate/fsm/luavm/syntax"
)

// This file implements Lua 5.1's math library, except for random numbers, which package script
// adds. Scripts run on every replica, and must compute the same bits on every architecture.
// Functions for which Go's math package does not guarantee that come from package fmath.

const radiansPerDegree = math.Pi / 180

func openMath(s *luavm.State) *luavm.Table {
	t := newLibrary(s, []Entry{
		{"abs", unary(math.Abs)}, {"acos", unary(fmath.Acos)}, {"asin", unary(fmath.Asin)},
		{"atan", unary(fmath.Atan)}, {"ceil", unary(math.Ceil)}, {"cos", unary(fmath.Cos)},
		{"cosh", unary(fmath.Cosh)}, {"exp", unary(fmath.Exp)}, {"floor", unary(math.Floor)},
		{"log", unary(fmath.Log)}, {"log10", unary(fmath.Log10)}, {"sin", unary(fmath.Sin)},
		{"sinh", unary(fmath.Sinh)}, {"sqrt", unary(fmath.Sqrt)}, {"tan", unary(fmath.Tan)},
		{"tanh", unary(fmath.Tanh)},
		{"deg", unary(func(f float64) float64 { return syntax.Div.Apply(f, radiansPerDegree) })},
		{"rad", unary(func(f float64) float64 { return syntax.Mul.Apply(f, radiansPerDegree) })},
		{"atan2", binary(fmath.Atan2)}, {"fmod", binary(fmath.Fmod)}, {"pow", binary(fmath.Pow)},
		{"frexp", mathFrexp}, {"ldexp", mathLdexp}, {"max", mathMax}, {"min", mathMin}, {"modf", mathModf},
	})
	t.SetField("mod", t.Get(luavm.String("fmod")))
	t.SetField("pi", luavm.Number(math.Pi))
	t.SetField("huge", luavm.Number(math.Inf(1)))
	return t
}

func unary(f func(float64) float64) luavm.Native {
	return func(s *luavm.State) int { return s.Return(luavm.Number(f(s.CheckNumber(1)))) }
}

// binary checks the second argument first, as Redis does.
func binary(f func(a, b float64) float64) luavm.Native {
	return func(s *luavm.State) int {
		b := s.CheckNumber(2)
		return s.Return(luavm.Number(f(s.CheckNumber(1), b)))
	}
}

func mathFrexp(s *luavm.State) int {
	fraction, exponent := math.Frexp(s.CheckNumber(1))
	s.Push(luavm.Number(fraction))
	s.Push(luavm.Int(exponent))
	return 2
}

func mathLdexp(s *luavm.State) int {
	exponent := s.CheckInt(2)
	return s.Return(luavm.Number(fmath.Ldexp(s.CheckNumber(1), exponent)))
}

func mathModf(s *luavm.State) int {
	f := s.CheckNumber(1)
	whole, fraction := f, f
	if math.IsInf(f, 0) {
		fraction = 0
	} else if !math.IsNaN(f) {
		whole = math.Trunc(f)
		fraction = f - whole
	}
	s.Push(luavm.Number(whole))
	s.Push(luavm.Number(math.Copysign(fraction, f)))
	return 2
}

func mathMax(s *luavm.State) int { return extreme(s, 1) }
func mathMin(s *luavm.State) int { return extreme(s, -1) }

// extreme returns the argument that lies furthest in the given direction. A NaN is returned only if
// it is the first argument.
func extreme(s *luavm.State, direction float64) int {
	best := s.CheckNumber(1)
	s.Spend(int64(s.Top() / 4))
	for i := 2; i <= s.Top(); i++ {
		if f := s.CheckNumber(i); f*direction > best*direction {
			best = f
		}
	}
	return s.Return(luavm.Number(best))
}
