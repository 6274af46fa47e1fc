package sketch

import (
	"errors"
	"math"
	"testing"
)

// positives returns the share of n consecutive items that a filter contains.
func positives(contains func([]byte) bool, first, n uint64) float64 {
	found := 0
	for i := range n {
		if contains(itemOf(first + i)) {
			found++
		}
	}
	return float64(found) / float64(n)
}

func TestBloomErrorRate(t *testing.T) {
	first := newRandom(t).Uint64()
	for _, c := range []struct {
		options BloomOptions
		items   uint64
	}{
		{BloomOptions{0.01, 50_000, 0, false}, 50_000},
		{BloomOptions{0.001, 50_000, 0, false}, 50_000},
		{BloomOptions{0.25, 10_000, 0, false}, 10_000},
		{BloomOptions{0.01, 50_000, 2, false}, 50_000},
		{BloomOptions{0.01, 500, 2, false}, 127_500},
		{BloomOptions{0.001, 1000, 4, false}, 85_000},
		{BloomOptions{0.05, 500, 1, false}, 25_000},
	} {
		b := NewBloom(c.options)
		for i := range c.items {
			_, err := b.Add(itemOf(first+i), testBudget{})
			noError(t, err)
		}
		rate := positives(b.Contains, first+c.items, uint64(600/b.ErrorRate))
		t.Logf("%+v, %d layers, %d bytes: %.5f", c, len(b.layers), b.bytes, rate)
		if rate > b.ErrorRate || positives(b.Contains, first, c.items) != 1 {
			t.Errorf("%+v: false negatives, or too many false positives", c)
		}
	}
}

// TestSmallBloomErrorRate checks an average, because small filters vary widely.
func TestSmallBloomErrorRate(t *testing.T) {
	const filters, items, rate = 100, 300, 0.01
	random := newRandom(t)
	for _, capacity := range []int64{1, 5, 11, 100} {
		sum := 0.0
		for range filters {
			b, first := NewBloom(BloomOptions{rate, capacity, 2, false}), random.Uint64()
			for i := range uint64(items) {
				_, err := b.Add(itemOf(first+i), testBudget{})
				noError(t, err)
			}
			sum += positives(b.Contains, first+items, 500)
		}
		if sum/filters > rate {
			t.Errorf("capacity %d: the false positive rate is %v", capacity, sum/filters)
		}
	}
}

func TestBloomLayerLimit(t *testing.T) {
	b := NewBloom(BloomOptions{math.SmallestNonzeroFloat64, 1, 1, false})
	for i := range uint64(MaxBloomLayers) {
		_, err := b.Add(itemOf(i), testBudget{})
		noError(t, err)
	}
	if _, err := b.Add(nil, testBudget{}); !errors.Is(err, ErrLayers) || b.layers[MaxBloomLayers-1].Hashes > maxHashes {
		t.Errorf("got %v, and the last layer %+v", err, b.layers[MaxBloomLayers-1])
	}
}

func TestCuckooErrorRate(t *testing.T) {
	first := newRandom(t).Uint64()
	for _, o := range []CuckooOptions{{16384, 2, 20, 1, false}, {8192, 4, 500, 0, false}, {4096, 2, 20, 1, false}, {1024, 1, 20, 2, false}} {
		const items = 25_000
		f := NewCuckoo(o)
		for i := range uint64(items) {
			noError(t, f.Add(itemOf(first+i), testBudget{}))
		}
		rate, bound := positives(f.Contains, first+items, 100_000), float64(2*o.BucketSize*f.Layers())/255
		t.Logf("%+v, %d layers: %.4f, bound %.4f", o, f.Layers(), rate, bound)
		if rate > bound || positives(f.Contains, first, items) != 1 {
			t.Errorf("%+v: false negatives, or too many false positives", o)
		}
	}
}

func TestCuckooAgainstModel(t *testing.T) {
	random := newRandom(t)
	for range 30 {
		f := NewCuckoo(CuckooOptions{2 << random.IntN(5), 1 + random.Int64N(4), 1 + random.Int64N(30), random.Int64N(3), false})
		var model [1000]int64
		for step := range 3000 {
			switch n := random.Uint64N(1000); {
			case step%200 == 0:
				f.Compact()
			case model[n] > 0 && random.IntN(4) > 0:
				f.Delete(itemOf(n))
				model[n]--
			case f.Add(itemOf(n), testBudget{}) == nil:
				model[n]++
			}
		}
		drainCuckoo(t, f, model[:])
	}
}

func drainCuckoo(t *testing.T, f *Cuckoo, model []int64) {
	for n, copies := range model {
		for item := itemOf(uint64(n)); copies > 0; copies-- {
			if f.Count(item) < copies || !f.Delete(item) {
				t.Fatalf("%+v: a copy of %s is lost", f.CuckooOptions, item)
			}
		}
	}
	if f.Compact(); f.Items() != 0 || f.Layers() != 1 || positives(f.Contains, 0, uint64(len(model))) != 0 {
		t.Fatalf("%+v is not empty", f)
	}
}

func TestRefusedInsertionChangesNothing(t *testing.T) {
	b, f := NewBloom(BloomOptions{0.01, 20, 2, false}), NewCuckoo(CuckooOptions{16, 2, 50, 1, false})
	random, refuse := newRandom(t), testBudget{errors.New("refused")}
	for range 200 {
		item, oldBloom, oldCuckoo := itemOf(random.Uint64()), digest(b), digest(f)
		if _, err := b.Add(item, refuse); err != nil && digest(b) != oldBloom || len(b.layers) > 1 {
			t.Fatal("the Bloom filter has changed")
		}
		if f.Add(item, refuse) != nil && digest(f) != oldCuckoo || f.Layers() > 1 {
			t.Fatal("the cuckoo filter has changed")
		}
	}
}
