package sketch

import (
	"math"
	"slices"

	"github.com/quorate/quorate/fsm/commands/sketchcmd/paged"
)

// This file has the structure behind the TDIGEST.* commands, which estimate quantiles in fixed
// memory. Its nodes are centroids: each has the mean and the number (weight) of nearby
// observations. New observations are appended as nodes of weight 1. When the array is full, all
// nodes are sorted and merged into fewer ones, which is called a compression.

// Limits of a t-digest.
const (
	MaxCompression = 25_000

	maxWeight = 1 << 52 // Up to here, a float64 holds every half rank exactly.
)

const centroidBytes = 16

// TDigestOptions are the parameters of a t-digest.
type TDigestOptions struct{ Compression int64 }

// Capacity returns how many centroids and unmerged observations fit, as Redis reports it.
func (o TDigestOptions) Capacity() int64 { return 6*o.Compression + 10 }

// Bytes returns the size of a digest.
func (o TDigestOptions) Bytes() int64 { return o.Capacity() * centroidBytes }

// TDigest is a merging t-digest (Dunning and Ertl, 2019). Its exported fields are read-only.
type TDigest struct {
	TDigestOptions
	Merged, Unmerged int64 // The numbers of centroids, and of observations that follow them in nodes.
	Weight           int64 // The number of all observations.
	Compressions     int64

	lowest, highest float64
	nodes           *paged.Array
	cache           *distributionCache
}

// NewTDigest returns an empty digest.
func NewTDigest(o TDigestOptions) *TDigest {
	return &TDigest{TDigestOptions: o, nodes: paged.New(o.Bytes()), cache: new(distributionCache)}
}

// Reset removes all observations.
func (t *TDigest) Reset() { *t = *NewTDigest(t.TDigestOptions) }

// Cost estimates the steps of sorting and merging the nodes.
func (t *TDigest) Cost() int64 { return 32 * (t.Merged + t.Unmerged) }

// Range returns the smallest and the largest observation, which are NaN if there is none.
func (t *TDigest) Range() (lowest, highest float64) {
	if t.Weight == 0 {
		return math.NaN(), math.NaN()
	}
	return t.lowest, t.highest
}

// Add records observations, which must be finite.
func (t *TDigest) Add(values ...float64) error {
	if t.Weight+int64(len(values)) > maxWeight {
		return ErrOverflow
	}
	for _, v := range values {
		if t.Merged+t.Unmerged == t.Capacity() {
			t.store(t.appendNodes(nil, 0))
		}
		v = positiveZero(v)
		t.setNode(t.Merged+t.Unmerged, centroid{v, 1})
		t.Unmerged++
		t.include(v, v, 1)
	}
	return nil
}

// MergeTDigests returns a new digest with the observations of all sources.
func MergeTDigests(o TDigestOptions, sources []*TDigest) (*TDigest, error) {
	return mergeTDigests(o, sources, math.MaxInt)
}

// MergeTDigestsInBatches is like MergeTDigests, but its memory does not grow with the number of
// sources. The results are equal if all nodes fit into one batch.
func MergeTDigestsInBatches(o TDigestOptions, sources []*TDigest) (*TDigest, error) {
	const batch = 1 << 14
	return mergeTDigests(o, sources, batch+4*int(o.Capacity()))
}

// mergeTDigests compresses the nodes so far whenever there are more than batch.
func mergeTDigests(o TDigestOptions, sources []*TDigest, batch int) (*TDigest, error) {
	t := NewTDigest(o)
	var nodes []centroid
	for _, s := range sources {
		if s.Weight == 0 {
			continue
		}
		if len(nodes) > batch {
			nodes = t.compress(nodes)
		}
		if t.include(s.lowest, s.highest, s.Weight); t.Weight > maxWeight {
			return nil, ErrOverflow
		}
		nodes = s.appendNodes(nodes, 0)
	}
	if t.Weight > 0 {
		t.store(nodes)
	}
	return t, nil
}

func (t *TDigest) include(lowest, highest float64, weight int64) {
	if t.Weight > 0 {
		lowest, highest = min(lowest, t.lowest), max(highest, t.highest)
	}
	t.lowest, t.highest, t.Weight = lowest, highest, t.Weight+weight
}

// store compresses nodes, and makes the result the digest's content.
func (t *TDigest) store(nodes []centroid) {
	t.cache.Store(nil)
	nodes = t.compress(nodes)
	for i, c := range nodes {
		t.setNode(int64(i), c)
	}
	t.Merged, t.Unmerged, t.Compressions = int64(len(nodes)), 0, increment(t.Compressions)
}

func (t *TDigest) node(i int64) centroid {
	return centroid{positiveZero(math.Float64frombits(t.nodes.Uint64(2 * i))), int64(t.nodes.Uint64(2*i + 1))}
}

func (t *TDigest) setNode(i int64, c centroid) {
	t.nodes.SetUint64(2*i, math.Float64bits(c.mean))
	t.nodes.SetUint64(2*i+1, uint64(c.weight))
}

func (t *TDigest) appendNodes(dst []centroid, from int64) []centroid {
	dst = slices.Grow(dst, int(t.Merged+t.Unmerged-from))
	for i := from; i < t.Merged+t.Unmerged; i++ {
		dst = append(dst, t.node(i))
	}
	return dst
}

// Clone implements Sketch.
func (t *TDigest) Clone() Sketch {
	clone := *t
	clone.nodes, clone.cache = t.nodes.Clone(), new(distributionCache)
	return &clone
}

// MemUsage implements Sketch.
func (t *TDigest) MemUsage() int64 { return baseCost + paged.MemUsage(t.Bytes()) }

// Image implements Sketch.
func (t *TDigest) Image() Image {
	return Image{[]uint64{
		uint64(t.Compression), uint64(t.Merged), uint64(t.Unmerged), uint64(t.Compressions),
		math.Float64bits(t.lowest), math.Float64bits(t.highest),
	}, []Section{t.nodes}}
}

// OpenTDigest reverses TDigest.Image.
func OpenTDigest(fields []uint64, sections []*paged.Array) (Sketch, error) {
	r, t := fieldReader{rest: fields}, &TDigest{cache: new(distributionCache)}
	t.Compression = r.integer(1, MaxCompression)
	t.Merged = r.integer(0, t.Capacity())
	t.Unmerged, t.Compressions = r.integer(0, t.Capacity()-t.Merged), r.integer(0, math.MaxInt64)
	t.lowest = r.float(-math.MaxFloat64, math.MaxFloat64)
	t.highest = r.float(t.lowest, math.MaxFloat64)
	if !r.valid() || len(sections) != 1 || sections[0].Len() != t.Bytes() {
		return nil, ErrInvalid
	}
	t.nodes = sections[0]
	for i := range t.Merged + t.Unmerged {
		c := t.node(i)
		if inRange := t.lowest <= c.mean && c.mean <= t.highest; !inRange || c.weight < 1 || c.weight > maxWeight-t.Weight {
			return nil, ErrInvalid
		}
		t.Weight += c.weight
	}
	return t, nil
}
