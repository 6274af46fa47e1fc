package fmath

import (
	"math"
	"testing"
)

func TestNoAllocation(t *testing.T) {
	for _, f := range functions {
		x, y := f.ordinary(&source{1})
		if n := testing.AllocsPerRun(10, func() { f.call(x, y) }); n != 0 {
			t.Errorf("%s allocates %v times", f.name, n)
		}
	}
}

func BenchmarkFunctions(b *testing.B) {
	run := func(name string, call func(x, y float64) float64, draw distribution) {
		b.Run(name, func(b *testing.B) {
			var args [1024][2]float64
			s := source{1}
			for i := range args {
				args[i][0], args[i][1] = draw(&s)
			}
			for i := 0; b.Loop(); i++ {
				call(args[i%len(args)][0], args[i%len(args)][1])
			}
		})
	}
	for _, f := range functions {
		run(f.name+"/ordinary", f.call, f.ordinary)
		run(f.name+"/wide", f.call, f.wide)
	}
	run("pow/2^n", Pow, func(s *source) (x, y float64) { return 2, float64(s.integer(3, 63)) })
	run("pow/10^n", Pow, func(s *source) (x, y float64) { return 10, float64(s.integer(3, 22)) })
	run("pow/x^2", Pow, func(s *source) (x, y float64) { return s.uniform(0, 100), 2 })
	run("fmod/extreme", Fmod, func(*source) (x, y float64) { return math.MaxFloat64, 0x1235p-1074 })
}
