package sketch

import (
	"errors"
	"math"
	"reflect"
	"slices"
	"testing"

	"github.com/quorate/quorate/fsm/commands/sketchcmd/paged"
)

func TestTDigestAgainstModel(t *testing.T) {
	random, o := newRandom(t), TDigestOptions{100}
	for name, next := range map[string]func(int) float64{
		"uniform":    func(int) float64 { return random.Float64() },
		"log-normal": func(int) float64 { return math.Exp(2 * random.NormFloat64()) },
		"ascending":  func(i int) float64 { return float64(i) },
	} {
		values, whole := make([]float64, 100_000), NewTDigest(o)
		for i := range values {
			values[i] = next(i)
		}
		var parts []*TDigest
		for part := range slices.Chunk(values, 500) {
			parts = append(parts, NewTDigest(o))
			noError(t, errors.Join(whole.Add(part...), parts[len(parts)-1].Add(part...)))
		}
		merged, err := MergeTDigests(o, parts)
		noError(t, err)
		batched, err := MergeTDigestsInBatches(o, parts)
		noError(t, err)
		slices.Sort(values)
		checkQuantiles(t, name+", merged in batches", batched, values)
		checkQuantiles(t, name, whole, values)
		checkQuantiles(t, name+", merged", merged, values)
	}
}

func checkQuantiles(t *testing.T, name string, s *TDigest, sorted []float64) {
	before, d, n := digest(s), s.Distribution(), float64(len(sorted))
	var errs []float64
	for _, q := range []float64{0.001, 0.01, 0.25, 0.5, 0.9, 0.99, 0.999} {
		rank, _ := slices.BinarySearch(sorted, d.Quantile(q))
		e := max(math.Abs(float64(rank)/n-q), math.Abs(d.CDF(sorted[int(q*n)])-q))
		if errs = append(errs, e); e > min(0.005, 0.25*q*(1-q)) {
			t.Errorf("%s: the error at quantile %v is %v", name, q, e)
		}
	}
	if t.Logf("%s: %d centroids, rank errors %.5f", name, s.Merged, errs); digest(s) != before {
		t.Errorf("%s: reads have changed the digest", name)
	}
}

func TestSmallTDigestIsExact(t *testing.T) {
	s, random := NewTDigest(TDigestOptions{100}), newRandom(t)
	var values []float64
	for range s.Compression {
		values = append(values, float64(random.IntN(50)))
		noError(t, s.Add(values[len(values)-1]))
		slices.Sort(values)
		d := s.Distribution()
		for i, v := range values {
			first, _ := slices.BinarySearch(values, v)
			end, _ := slices.BinarySearch(values, v+1)
			if d.ByRank(int64(i), false) != v || d.Rank(v, false) != int64(first+end)/2 {
				t.Fatalf("wrong estimates for element %d of %v", i, values)
			}
		}
	}
}

// TestTDigestExtremes doubles digests of extreme values until their weight overflows.
func TestTDigestExtremes(t *testing.T) {
	values := []float64{math.MaxFloat64, -math.MaxFloat64, 5e-324, -5e-324, 0, 1, 1e308, -1e308}
	random := newRandom(t)
	for _, compression := range []int64{1, 2, 10, 100} {
		var err error
		for s := NewTDigest(TDigestOptions{compression}); err == nil; s, err = MergeTDigests(s.TDigestOptions, []*TDigest{s, s}) {
			noError(t, s.Add(values[random.IntN(8)], values[random.IntN(8)]))
			_, err = OpenTDigest(s.Image().Fields, []*paged.Array{s.nodes})
			noError(t, err)
			d, q := s.Distribution(), random.Float64()
			for _, f := range []float64{d.Quantile(q), d.TrimmedMean(q, 1), d.CDF(values[random.IntN(8)])} {
				if math.IsNaN(f) || math.IsInf(f, 0) {
					t.Fatalf("%+v: got %v", s, f)
				}
			}
		}
	}
}

func TestDistributionFollowsWrites(t *testing.T) {
	digest := NewTDigest(TDigestOptions{Compression: 100})
	for i := range 5 {
		cached, clone := digest.Distribution(), digest.Clone().(*TDigest)
		if digest.Distribution() != cached {
			t.Error("a repeated query compresses the digest again")
		}
		if err := errors.Join(digest.Add(float64(i)), clone.Add(100)); err != nil {
			t.Fatal(err)
		}
		if own, other := digest.Distribution().Quantile(1), clone.Distribution().Quantile(1); own != float64(i) || other != 100 {
			t.Errorf("the maxima are %v and %v, want %d and 100", own, other, i)
		}
	}
	if digest.Reset(); !math.IsNaN(digest.Distribution().Quantile(1)) {
		t.Error("the estimates survive a reset")
	}
}

func TestCacheDoesNotChangeEstimates(t *testing.T) {
	s, random := NewTDigest(TDigestOptions{10}), newRandom(t)
	for range 500 {
		if noError(t, s.Add(float64(random.IntN(99)), random.Float64())); !reflect.DeepEqual(s.Distribution(), s.estimate(nil)) {
			t.Fatalf("the estimates differ after %d observations", s.Weight)
		}
	}
}

func BenchmarkQuantileAfterAdd(b *testing.B) {
	s, random := NewTDigest(TDigestOptions{100}), generator{step: goldenStep}
	for b.Loop() {
		if err := s.Add(float64(random.next())); err != nil {
			b.Fatal(err)
		}
		s.Distribution().Quantile(0.99)
	}
}
