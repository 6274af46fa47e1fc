package main

import (
	"math/bits"
	"time"
)

// histogram counts durations in buckets that are at most 1/128 wide, relative to
// their value. The zero value is empty. Not safe for concurrent use.
type histogram struct {
	counts [64 * subBuckets]uint32
	total  uint64
}

const (
	subBits    = 7
	subBuckets = 1 << subBits
)

func (h *histogram) record(d time.Duration) {
	h.counts[bucketOf(uint64(max(d, 0)))]++
	h.total++
}

func (h *histogram) add(o *histogram) {
	for i, n := range o.counts {
		h.counts[i] += n
	}
	h.total += o.total
}

// quantile returns a duration such that the fraction q of all is not longer,
// or 0 if the histogram is empty.
func (h *histogram) quantile(q float64) time.Duration {
	if h.total == 0 {
		return 0
	}
	rank := max(uint64(q*float64(h.total)+0.5), 1)
	var seen uint64
	for i, n := range h.counts {
		if seen += uint64(n); seen >= rank {
			return time.Duration(bucketMiddle(i))
		}
	}
	return 0 // not reached: seen ends at total
}

// bucketOf: values below 128 have a bucket each; above, the seven bits after the
// leading one choose among the buckets of that power of two.
func bucketOf(v uint64) int {
	if v < subBuckets {
		return int(v)
	}
	shift := bits.Len64(v) - 1 - subBits
	return (shift+1)<<subBits + int(v>>shift) - subBuckets
}

func bucketMiddle(i int) uint64 {
	if i < subBuckets {
		return uint64(i)
	}
	shift := i>>subBits - 1
	low := uint64(subBuckets+i&(subBuckets-1)) << shift
	return low + uint64(1)<<shift/2
}
