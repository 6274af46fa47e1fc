package sketch

import (
	"math"
	"sort"
	"sync/atomic"
	"weak"
)

// This file estimates quantiles, ranks and means for the TDIGEST.* commands. A t-digest stores
// nodes: centroids, which summarize nearby observations by their mean and number (weight), and
// recent observations that have not been compressed into centroids yet.
//
// Queries compress a copy of the nodes. Compressing in place would speed up the next query, but a
// read runs on only one replica, and must not change the value. Instead, the copy is cached, and
// after a write, only the new observations need sorting.
//
// The cache is a weak pointer, because MemUsage must not depend on reads.

type distributionCache = atomic.Pointer[weak.Pointer[Distribution]]

// A Distribution answers queries about a t-digest. Without observations, all estimates are NaN.
type Distribution struct {
	weight    int64
	sorted    []centroid // The nodes before compression.
	centroids []centroid
	points    []point // A polyline on which neither rank nor value decreases.
}

type point struct{ rank, value float64 }

// Distribution returns the current estimates, in up to about Cost steps.
func (t *TDigest) Distribution() (d *Distribution) {
	if cached := t.cache.Load(); cached != nil {
		d = cached.Value()
	}
	if d == nil || d.weight != t.Weight {
		d = t.estimate(d)
		t.cache.Store(new(weak.Make(d)))
	}
	return d
}

// estimate may continue from a distribution since which observations were only appended.
func (t *TDigest) estimate(previous *Distribution) *Distribution {
	if t.Weight == 0 {
		return &Distribution{}
	}
	sorted := make([]centroid, 0, t.Merged+t.Unmerged)
	if previous != nil {
		sorted = append(sorted, previous.sorted...)
	}
	sorted = t.appendNodes(sorted, int64(len(sorted)))
	sortNodes(sorted)
	centroids := t.compressSorted(make([]centroid, 0, min(int64(len(sorted)), 2*t.Compression)), sorted)
	points, rank := append(make([]point, 0, 2*len(centroids)+2), point{0, t.lowest}), 0.0
	for _, c := range centroids {
		if c.weight == 1 { // A single observation is exact.
			points = append(points, point{rank, c.mean}, point{rank + 1, c.mean})
		} else {
			points = append(points, point{rank + float64(float64(c.weight)/2), c.mean})
		}
		rank += float64(c.weight)
	}
	return &Distribution{t.Weight, sorted, centroids, append(points, point{rank, t.highest})}
}

// Quantile estimates the value below which a fraction q of the observations lie.
func (d *Distribution) Quantile(q float64) float64 { return d.valueAt(float64(q * float64(d.weight))) }

// ByRank estimates the observation with a rank, where 0 is the smallest, or the largest if reverse
// is set. Beyond the last observation, it returns an infinity.
func (d *Distribution) ByRank(rank int64, reverse bool) float64 {
	if reverse {
		rank = d.weight - 1 - rank
	}
	if d.weight > 0 && (rank < 0 || rank >= d.weight) {
		return math.Copysign(math.Inf(1), float64(rank))
	}
	return d.valueAt(float64(rank) + 0.5)
}

func (d *Distribution) valueAt(rank float64) float64 {
	switch {
	case d.weight == 0:
		return math.NaN()
	case rank < 1:
		return d.points[0].value
	case rank >= float64(d.weight-1):
		return d.points[len(d.points)-1].value
	}
	i := sort.Search(len(d.points), func(i int) bool { return d.points[i].rank > rank })
	a, b := d.points[i-1], d.points[i]
	return interpolate(a.value, b.value, (rank-a.rank)/(b.rank-a.rank))
}

// CDF estimates the fraction of the observations below a value, plus half of those equal to it.
func (d *Distribution) CDF(value float64) float64 {
	if d.weight == 0 {
		return math.NaN()
	}
	return d.rankOf(value) / float64(d.weight)
}

// Rank estimates the number of observations below a value, or above it if reverse is set, plus half
// of those equal to it. It returns -1 before the first observation, and -2 if there is none.
func (d *Distribution) Rank(value float64, reverse bool) int64 {
	if d.weight == 0 {
		return -2
	}
	rank, outside := d.rankOf(value), value < d.points[0].value
	if reverse {
		rank, outside = float64(d.weight)-rank, value > d.points[len(d.points)-1].value
	}
	if outside {
		return -1
	}
	return int64(math.Ceil(rank - 0.5))
}

func (d *Distribution) rankOf(value float64) float64 {
	first := sort.Search(len(d.points), func(i int) bool { return d.points[i].value >= value })
	end := sort.Search(len(d.points), func(i int) bool { return d.points[i].value > value })
	switch {
	case end == 0:
		return 0
	case first == len(d.points):
		return float64(d.weight)
	case first < end:
		return interpolate(d.points[first].rank, d.points[end-1].rank, 0.5)
	}
	a, b := d.points[first-1], d.points[first]
	scale := safeScale(a.value, b.value)
	low := float64(a.value * scale)
	return interpolate(a.rank, b.rank, (float64(value*scale)-low)/(float64(b.value*scale)-low))
}

// TrimmedMean estimates the mean of the observations between two quantiles, where low < high.
func (d *Distribution) TrimmedMean(low, high float64) float64 {
	if d.weight == 0 {
		return math.NaN()
	}
	first := min(int64(low*float64(d.weight)), d.weight-1)
	end := max(int64(math.Ceil(high*float64(d.weight))), first+1)
	lowest, highest := d.Quantile(0), d.Quantile(1)
	scale, sum, rank := safeScale(lowest, highest), 0.0, int64(0)
	for _, c := range d.centroids {
		if n := min(rank+c.weight, end) - max(rank, first); n > 0 {
			sum += float64(c.mean * scale * float64(n))
		}
		rank += c.weight
	}
	return min(max(sum/float64(end-first)/scale, lowest), highest)
}

// safeScale returns a power of two that keeps sums of values in a range from overflowing.
func safeScale(lowest, highest float64) float64 {
	if max(-lowest, highest) > 0x1p960 {
		return 0x1p-64
	}
	return 1
}
