package sketch

import "math"

// A t-digest (Dunning and Ertl) estimates quantiles from centroids, each of which is the mean and
// the number (weight) of nearby observations. This file merges neighboring centroids to bound the
// memory. A node is a centroid or an observation that has not been merged yet.
//
// The paper limits centroids with scale functions: the arcsine (k1) is accurate near the median,
// and the logarithm (k3) in the tails. We apply the limits of both, in the form of their
// derivatives. These need only basic arithmetic, which is faster and gives the same result on all
// architectures.

// tailFactor, divided by the compression, limits a centroid relative to the weight beyond it.
const tailFactor = 32

type centroid struct {
	mean   float64
	weight int64
}

// compress sorts and merges nodes in place. Their total weight is t.Weight, which is not zero.
func (t *TDigest) compress(nodes []centroid) []centroid {
	sortNodes(nodes)
	return t.compressSorted(nodes[:0], nodes)
}

// compressSorted merges sorted nodes into the empty slice dst, which may share their memory.
func (t *TDigest) compressSorted(dst, nodes []centroid) []centroid {
	// Only extreme weights need a second pass. In the end, at most three centroids would remain.
	for compression := float64(t.Compression); ; compression /= 2 {
		if nodes = mergeNeighbors(dst, nodes, t.Weight, compression); int64(len(nodes)) <= t.Capacity()*3/4 {
			return nodes
		}
	}
}

func mergeNeighbors(dst, nodes []centroid, total int64, compression float64) []centroid {
	merged, before := append(dst, nodes[0]), int64(0)
	for _, c := range nodes[1:] {
		last := &merged[len(merged)-1]
		weight := last.weight + c.weight
		tail := min(before, total-before-weight)
		limit := min(math.Pi*math.Sqrt(float64(tail)*float64(total-tail)), tailFactor*float64(tail))
		if float64(weight)*compression <= limit {
			*last = centroid{interpolate(last.mean, c.mean, float64(c.weight)/float64(weight)), weight}
		} else {
			before += last.weight
			merged = append(merged, c)
		}
	}
	return merged
}

// interpolate returns the point at a fraction of the way from a up to b, without overflow.
func interpolate(a, b, fraction float64) float64 {
	if math.IsInf(b-a, 0) {
		return float64(a*(1-fraction)) + float64(b*fraction)
	}
	return min(a+float64((b-a)*fraction), b)
}

// positiveZero replaces -0 with 0. Nodes that compare as equal are then identical, so that the
// state does not depend on the sorting algorithm.
func positiveZero(f float64) float64 {
	if f == 0 {
		return 0
	}
	return f
}
