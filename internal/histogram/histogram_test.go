package histogram

import (
	"math"
	"testing"
)

func TestBounds(t *testing.T) {
	for bucket := range Buckets {
		bound := Bound(bucket)
		if Bucket(bound-1) != bucket || Bucket(bound) != min(bucket+1, Buckets-1) {
			t.Errorf("the bound %d of bucket %d separates %d and %d", bound, bucket, Bucket(bound-1), Bucket(bound))
		}
	}
	if Bucket(-1) != 0 || Bucket(math.MaxInt64) != Buckets-1 {
		t.Error("an extreme duration is not in an outer bucket")
	}
}

func TestQuantile(t *testing.T) {
	counts := make([]float64, Buckets)
	if _, ok := Quantile(counts, 0.5); ok {
		t.Error("an empty histogram has a median")
	}
	for micros := range int64(4096) {
		counts[Bucket(micros)]++
	}
	for _, q := range []float64{0.001, 0.5, 0.99} {
		if got, ok := Quantile(counts, q); !ok || math.Abs(got-q*4096) > 0.01 {
			t.Errorf("quantile %v of a uniform distribution is %v", q, got)
		}
	}
}
