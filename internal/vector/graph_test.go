package vector

import (
	"bytes"
	"testing"
)

func builtFixture(t testing.TB, p Params, n int) *fixture {
	f := newFixture(t, p, 1)
	f.addRandom(n)
	f.settle()
	return f
}

func TestRecall(t *testing.T) {
	p := graphParams
	for p.Metric = range Cosine + 1 {
		f := builtFixture(t, p, 1500)
		least := 0.97
		if p.Metric == IP {
			least = 0.7 // HNSW is weak for dot products of vectors with very different lengths
		}
		f.wantRecall(least, nil)
		f.wantRecall(least, func(id ID) bool { return id%5 == 0 })
		f.wantRecall(1, func(id ID) bool { return id%300 == 0 })
		if p.Metric != IP {
			f.wantSelfHits()
		}
	}
}

func TestChurnKeepsRecallAndBoundsMemory(t *testing.T) {
	const n = 1000
	f := builtFixture(t, graphParams, n)
	f.wantRecall(0.96, nil)
	for range 6 * n {
		f.removeRandom(1)
		f.addRandom(1)
		for f.Pending() > 0 { // the worker never becomes idle
			f.Work()
		}
	}
	f.wantRecall(0.96, nil)
	f.settle()
	f.wantSelfHits()
	if slots := f.store.slots.Load(); slots > n*5/4 {
		t.Errorf("%d vectors use %d slots", n, slots)
	}
}

func TestDistantClustersComeAndGo(t *testing.T) {
	f := newFixture(t, graphParams, 1)
	values := make([]float64, graphParams.Dim)
	for range 50 {
		centre := moderateBlob(f.rng, Float32, len(values))
		for range 80 {
			for i := range values {
				values[i] = 8*Float32.element(centre, i) + f.rng.NormFloat64()
			}
			if f.add(encode(Float32, values...)); f.Len() > 2000 {
				f.remove(f.ids[0])
			}
			for f.Work() {
			}
		}
	}
	misses := 0
	for id, blob := range f.blobs {
		if f.Query(blob).Nearest(1, 48, nil, nil)[0].ID != id {
			misses++
		}
	}
	if misses > f.Len()/100 {
		t.Errorf("%d of %d vectors do not find themselves", misses, f.Len())
	}
}

func TestRemoveEntryPoint(t *testing.T) {
	f := builtFixture(t, graphParams, 800)
	for range 150 {
		f.remove(f.graph.entry.get())
		for f.Work() {
		}
	}
	f.settle()
	f.wantRecall(0.96, nil)
	f.wantSelfHits()
}

func TestMassRemoval(t *testing.T) {
	for _, left := range []int{600, 100, 1, 0} {
		f := builtFixture(t, graphParams, 1500)
		f.removeRandom(1500 - left)
		for range 3 { // before, during and after the repair
			f.wantRecall(0.95, nil)
			for range 1600 {
				f.Work()
			}
		}
		f.settle()
		f.wantSelfHits()
		f.addRandom(300)
		f.settle()
		f.wantRecall(0.96, nil)
	}
}

func TestIdenticalVectors(t *testing.T) {
	f := newFixture(t, graphParams, 1)
	blob := f.random()
	for i := range 3000 {
		if f.add(blob); i%6 == 0 {
			f.addRandom(1)
		}
	}
	for range 3 {
		f.settle()
		f.wantRecall(0.96, nil)
		q := f.Query(blob)
		if hits := q.Nearest(500, 10, nil, nil); len(hits) != 500 || hits[499].Distance != 0 {
			t.Fatal("the search misses identical vectors")
		}
		for _, h := range f.exact(q, 1000, nil) {
			f.remove(h.ID)
		}
	}
	f.settle()
	f.wantSelfHits()
}

func TestParallelVectors(t *testing.T) {
	p := graphParams
	p.Metric = Cosine
	f := newFixture(t, p, 1)
	for i := range 500 {
		f.add(bytes.Repeat(encode(Float32, float64(i)), p.Dim))
		f.addRandom(1)
	}
	f.settle()
	f.wantRecall(0.9, nil)
}

func TestRandomOperationsAtParameterLimits(t *testing.T) {
	for seed, p := range []Params{
		{Type: Int8, Dim: 1, Metric: Cosine, M: 2, EFConstruction: 1},
		{Type: Uint8, Dim: 1, Metric: L2, M: 2, EFConstruction: 1},
		{Type: Float64, Dim: 3, Metric: IP, M: 3, EFConstruction: 10},
		{Type: Float64, Dim: 3, Metric: L2, M: 3, EFConstruction: 10},
		{Type: Float16, Dim: 2, Metric: L2, M: 512, EFConstruction: 4096},
	} {
		p.Graph = true
		f := newFixture(t, p, uint64(seed))
		for round := range 60 {
			for range f.rng.IntN(30) {
				f.add(arbitraryBlob(f.rng, p.Type, p.Dim))
			}
			f.removeRandom(f.rng.IntN(f.Len()/4 + 1))
			for range f.rng.IntN(400) {
				f.Work()
			}
			if round%10 == 0 {
				f.restart(0).settle()
			}
		}
		f.wantRecall(0, nil)
		f.settle()
	}
}
