package vsetcmd

// This file implements the REDUCE option of VADD, which stores the vectors of a vector set with
// fewer dimensions than clients send.
//
// The DUMP payloads of Redis 8.8 show that REDUCE multiplies by the first rows of a Hadamard
// matrix, divided by the square root of the input dimension. The fast Walsh-Hadamard transform
// computes the same product. A stored matrix could take gigabytes, and as many steps for each VADD.

import (
	"math"
	"math/bits"
)

// project reduces v to dim components.
func project(v []float64, dim int) []float64 {
	out := make([]float64, 1<<bits.Len(uint(dim-1)))
	for i, x := range v {
		out[i&(len(out)-1)] += x // The first rows repeat with this period.
	}
	for half := 1; half < len(out); half *= 2 {
		for i := range out {
			if i&half == 0 {
				out[i], out[i+half] = out[i]+out[i+half], out[i]-out[i+half]
			}
		}
	}
	for i := range dim {
		out[i] /= math.Sqrt(float64(len(v)))
	}
	return out[:dim]
}

// isProjection reports whether a matrix of float32 values is the one that project applies.
func isProjection(matrix []byte, inputDim, dim int) bool {
	const tolerance = 1e-6
	if int64(len(matrix)) != 4*int64(inputDim)*int64(dim) {
		return false
	}
	for i := range inputDim * dim {
		sign := 1 - 2*(bits.OnesCount(uint(i/inputDim&(i%inputDim)))&1)
		got := float64(float64(float32At(matrix, i)) * math.Sqrt(float64(inputDim)))
		if math.IsNaN(got) || math.Abs(got-float64(sign)) > tolerance {
			return false
		}
	}
	return true
}
