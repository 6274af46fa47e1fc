package main

// Like text embeddings, the vectors form overlapping clusters near a subspace of low dimension.
// Independent random elements would make all distances nearly equal, which defeats any index.

import (
	"cmp"
	"math/rand/v2"
	"slices"

	"github.com/quorate/quorate/internal/vector"
)

const (
	intrinsicDim = 32
	clusters     = 100
	centreSpread = 0.7 // standard deviation of the centres, relative to that within a cluster
	noise        = 0.5 // standard deviation added to each element, whose own is about 7
)

// A dataset holds FLOAT32 blobs.
type dataset struct {
	raw              []byte // the vectors, followed by the queries
	vectors, queries [][]byte
}

func generate(s settings) dataset {
	rng := rand.New(rand.NewPCG(1, 2))
	basis, centres := gaussian(rng, s.Dim), gaussian(rng, clusters)
	raw := make([]byte, 0, (s.N+s.Queries)*4*s.Dim)
	for range s.N + s.Queries {
		latent := centres[rng.IntN(clusters)]
		for i := range latent {
			latent[i] = centreSpread*latent[i] + rng.NormFloat64()
		}
		for row := range basis {
			x := noise * rng.NormFloat64()
			for i := range latent {
				x += basis[row][i] * latent[i]
			}
			raw, _ = vector.Float32.Append(raw, x)
		}
	}
	blobs := slices.Collect(slices.Chunk(raw, 4*s.Dim))
	return dataset{raw, blobs[:s.N], blobs[s.N:]}
}

func gaussian(rng *rand.Rand, rows int) [][intrinsicDim]float64 {
	matrix := make([][intrinsicDim]float64, rows)
	for row := range matrix {
		for i := range intrinsicDim {
			matrix[row][i] = rng.NormFloat64()
		}
	}
	return matrix
}

// exactNeighbours returns the K nearest vectors of each query, with their positions as IDs. It
// scans in batches that fit into the processor's cache.
func exactNeighbours(s settings, data dataset) [][]vector.Hit {
	const batch = 200
	nearest := make([][]vector.Hit, s.Queries)
	for first := 0; first < s.N; first += batch {
		x := newIndex(vector.Params{Dim: s.Dim, Metric: vector.Cosine}, data.vectors[first:min(first+batch, s.N)])
		for i, query := range data.queries {
			hits := nearest[i]
			for _, hit := range x.Query(query).Nearest(s.K, 0, nil, nil) {
				hit.ID += vector.ID(first)
				hits = append(hits, hit)
			}
			slices.SortFunc(hits, func(a, b vector.Hit) int { return cmp.Compare(a.Distance, b.Distance) })
			nearest[i] = hits[:s.K]
		}
		x.Close()
	}
	return nearest
}
