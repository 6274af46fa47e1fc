package vector

// A Space compares vectors that are stored outside an Index. Its distances equal those of an Index
// with the same Params, on every processor. It is immutable.
type Space struct{ space }

// NewSpace returns the space for the Type, Dim and Metric of p.
func NewSpace(p Params) *Space { return &Space{newSpace(p)} }

// A Point is a vector that has been prepared for a Space.
type Point struct{ point }

// Blob returns the vector, which must not be changed.
func (p Point) Blob() []byte { return p.blob }

// Prefetch starts loading the beginning of the vector into the cache.
func (p Point) Prefetch() {
	const step, limit = 128, 512 // The processor continues a longer sequential read by itself.
	for i := 0; i < min(len(p.blob), limit); i += step {
		prefetch(&p.blob[i])
	}
}

// Point prepares blob, which must have passed Params.Check. It does not copy it.
func (s *Space) Point(blob []byte) Point { return Point{s.newPoint(blob)} }

// Distance returns the distance between two points, which is never NaN.
func (s *Space) Distance(a, b Point) float64 { return s.distance(a.point, b.point) }

// PaddedDim rounds dim up to a dimension for which distances are computed fastest.
func PaddedDim(dim int) int { return (dim + lanes - 1) / lanes * lanes }
