package main

import (
	"encoding/binary"
	"math"
	"math/rand/v2"
)

// generate returns FP32 blobs that lie near a subspace of few dimensions, as embeddings do. Among
// uniformly random vectors, no graph reaches a useful recall.
func generate(count, dim int) []string {
	const latentDim = 24
	random := rand.New(rand.NewPCG(1, 2))
	normal := func(n int) []float64 {
		v := make([]float64, n)
		for i := range v {
			v[i] = random.NormFloat64()
		}
		return v
	}
	basis, blobs := normal(dim*latentDim), make([]string, count)
	for n := range blobs {
		latent, blob := normal(latentDim), make([]byte, 0, 4*dim)
		for i, x := range normal(dim) {
			for j, weight := range latent {
				x += weight * basis[i*latentDim+j]
			}
			blob = binary.LittleEndian.AppendUint32(blob, math.Float32bits(float32(x)))
		}
		blobs[n] = string(blob)
	}
	return blobs
}
