// Package histogram defines the latency buckets that servers count and the manager aggregates.
//
// Percentiles cannot be averaged over nodes or time, but bucket counts can be added. There are two
// buckets per doubling (16, 24, 32, 48 µs and so on). Finer ones would be more exact, but the
// manager stores every bucket for a year.
package histogram

import "math/bits"

// Buckets is the number of buckets. The last one ends at 12.6 s, and also takes all longer times.
const Buckets = 40

// Bucket returns the bucket of a duration in microseconds.
func Bucket(micros int64) int {
	if micros < 16 {
		return 0
	}
	shift := bits.Len64(uint64(micros)) - 2
	return min(2*shift+int(micros>>shift)-7, Buckets-1)
}

// Bound returns the exclusive upper bound of a bucket in microseconds.
func Bound(bucket int) int64 { return int64(16+bucket%2*8) << (bucket / 2) }

// Quantile estimates the q-quantile in microseconds by interpolating within its bucket. counts has
// one element per bucket. The result is false if all of them are zero.
func Quantile(counts []float64, q float64) (float64, bool) {
	total := 0.0
	for _, n := range counts {
		total += n
	}
	rank, lower := q*total, 0.0
	for bucket, n := range counts {
		upper := float64(Bound(bucket))
		if n > 0 && rank <= n {
			return lower + (upper-lower)*rank/n, true
		}
		rank, lower = rank-n, upper
	}
	return 0, false
}
