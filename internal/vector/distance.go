package vector

// Vectors are stored as given, with their norm beside them. Normalizing them for Cosine would save
// a division per distance, but is impossible for integers and loses precision in 16-bit floats.

import "math"

// minSafeNorm and maxSafeNorm bound the squared norms for which a float32 dot product neither
// overflows nor noticeably underflows.
const minSafeNorm, maxSafeNorm = 1e-30, 1e30

// A point is an operand of a distance computation.
type point struct {
	blob []byte
	norm float64 // squared; only set for Cosine
}

// A space computes distances for one type, dimension and metric. It is immutable.
type space struct {
	Params
	kernel     kernel
	blockBytes int // length of the prefix that consists of whole blocks
}

func newSpace(p Params) space {
	k := fastestKernels(p.Type)
	s := space{Params: p, kernel: k.dot, blockBytes: p.Dim / lanes * lanes * p.Type.Size()}
	switch p.Metric {
	case L2:
		s.kernel = k.l2
	case Hamming:
		s.kernel = differingBits
	case IP, Cosine:
	}
	return s
}

func (s *space) newPoint(blob []byte) point {
	if s.Metric == Cosine {
		return point{blob, s.sum(blob, blob, &blob[0])}
	}
	return point{blob: blob}
}

// distance never returns NaN. Only Float64 vectors can be at an infinite distance.
func (s *space) distance(a, b point) float64 { return s.distanceAndPrefetch(a, b, &a.blob[0]) }

// distanceAndPrefetch also starts loading the vector at next into the cache.
func (s *space) distanceAndPrefetch(a, b point, next *byte) float64 {
	sum := s.sum(a.blob, b.blob, next)
	switch {
	case s.Metric == Cosine:
		if safeNorm(a.norm) && safeNorm(b.norm) {
			return cosineDistance(sum, a.norm, b.norm)
		}
	case math.Abs(sum) <= math.MaxFloat64:
		if s.Metric == IP {
			return 1 - sum
		}
		return sum
	}
	return s.extremeDistance(a.blob, b.blob)
}

func safeNorm(norm float64) bool { return norm > minSafeNorm && norm < maxSafeNorm }

func cosineDistance(dot, normA, normB float64) float64 {
	return min(max(1-dot/math.Sqrt(normA*normB), 0), 2)
}

// sum returns the squared Euclidean distance for L2, and otherwise the dot product.
func (s *space) sum(a, b []byte, next *byte) (sum float64) {
	if s.blockBytes > 0 {
		sum = s.kernel(a[:s.blockBytes], b[:s.blockBytes], next)
	}
	if s.blockBytes < len(a) {
		sum += s.sumFrom(s.Dim&^(lanes-1), a, b)
	}
	return sum
}

// sumFrom adds the terms from element start onward, in order and in double precision.
func (s *space) sumFrom(start int, a, b []byte) (sum float64) {
	for i := start; i < s.Dim; i++ {
		var x, y float64
		if s.Type == Float32 { // avoids two calls for the most common type
			x, y = float64(float32At(a, i)), float64(float32At(b, i))
		} else {
			x, y = s.Type.element(a, i), s.Type.element(b, i)
		}
		if s.Metric == L2 {
			sum += square(x - y)
		} else {
			sum += float64(x * y)
		}
	}
	return sum
}

// extremeDistance is the slow path for vectors whose sums overflow or underflow in a kernel.
func (s *space) extremeDistance(a, b []byte) float64 {
	if s.Metric == L2 {
		return s.sumFrom(0, a, b)
	}
	scaleA, scaleB := s.scale(a), s.scale(b)
	if scaleA == 0 || scaleB == 0 {
		return 1
	}
	var dot, normA, normB float64
	for i := range s.Dim {
		x, y := s.Type.element(a, i)/scaleA, s.Type.element(b, i)/scaleB
		dot += float64(x * y)
		normA += square(x)
		normB += square(y)
	}
	if s.Metric == IP {
		return 1 - float64(dot*min(scaleA, scaleB)*max(scaleA, scaleB))
	}
	return cosineDistance(dot, normA, normB)
}

// scale returns the largest magnitude among the elements.
func (s *space) scale(blob []byte) (largest float64) {
	for i := range s.Dim {
		largest = max(largest, math.Abs(s.Type.element(blob, i)))
	}
	return largest
}
