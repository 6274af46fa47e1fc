package search

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/quorate/quorate/fsm/search/pipeline"
	"github.com/quorate/quorate/fsm/search/query"
	"github.com/quorate/quorate/fsm/search/text"
	"github.com/quorate/quorate/internal/vector"
)

// This file implements vector similarity search in an index. A document refers to its vectors by
// 32-bit IDs, its cells. A search gets the documents that the rest of the query allows (within). If
// there are many and the field has an HNSW graph, an approximate graph search narrows them down
// first. The remaining ones are compared by their exact distances.

// A vectorIndex indexes a VECTOR field. Each cell is the ID of a vector. The versions of a document
// share an unchanged vector, so that changing another field does not touch the graph.
type vectorIndex struct {
	*vector.Index
	params vector.Params
	owners table[[]uint32] // The document numbers for each ID.
}

func (v *vectorIndex) vectorBytes() int { return v.params.Dim * v.params.Type.Size() }

func (v *vectorIndex) cellBytes() int {
	const overhead, bytesPerLink = 64, 9 // With the upper layers.
	if v.params.Graph {
		return v.vectorBytes() + overhead + v.params.M*bytesPerLink
	}
	return v.vectorBytes() + overhead
}

func (v *vectorIndex) encode(dst []uint32, values *fieldValues, old []uint32, _ text.Language) []uint32 {
	for blob := range slices.Chunk(values.vectors, v.vectorBytes()) {
		if len(old) > 0 && v.Equal(vector.ID(old[0]), blob) {
			dst = append(dst, old[0])
		} else {
			dst = append(dst, uint32(v.Add(blob)))
		}
		old = old[min(1, len(old)):]
	}
	return dst
}

func (v *vectorIndex) replace(doc uint32, old, next []uint32) {
	for _, id := range next {
		for v.owners.size <= id {
			v.owners.add()
		}
		*v.owners.at(id) = append(*v.owners.at(id), doc)
	}
	for _, id := range old {
		owners := v.owners.at(id)
		i := slices.Index(*owners, doc)
		if *owners = slices.Delete(*owners, i, i+1); len(*owners) == 0 {
			v.Remove(vector.ID(id))
		}
	}
}

// A vectorSearch evaluates one KNN or VECTOR_RANGE clause.
type vectorSearch struct {
	*query.Vector
	r       *Reader
	index   *vectorIndex
	query   *vector.Query
	work    int             // For one distance.
	matches *roaring.Bitmap // Nil until the clause has been evaluated.
}

func newVectorSearch(r *Reader, v *query.Vector) *vectorSearch {
	index := r.x.fields[v.Field.Number].(*vectorIndex)
	return &vectorSearch{Vector: v, r: r, index: index, query: index.Query([]byte(v.Blob)), work: 1 + len(v.Blob)/256}
}

// distance returns that of the document's nearest vector, and false if it has none.
func (s *vectorSearch) distance(d *document) (float64, bool) {
	nearest, ids := math.Inf(1), d.field(s.Field.Number)
	for _, id := range ids {
		if s.r.m.Work(s.work) {
			nearest = min(nearest, s.query.Distance(vector.ID(id)))
		}
	}
	return nearest, len(ids) > 0
}

// usesGraph reports whether the graph is faster than a scan at finding k of the candidates.
func (s *vectorSearch) usesGraph(k int, within *roaring.Bitmap) bool {
	const smallest = 1000 // Below this, a scan is quick and exact.
	candidates := float64(within.GetCardinality())
	visited := float64(max(k, s.EF)) * float64(2*s.index.params.M) * float64(s.index.Len()) / candidates
	return s.index.params.Graph && !s.Exact && candidates > max(smallest, visited)
}

// narrow returns candidates from the graph. The k nearest vectors may belong to too few documents,
// or may not cover the radius, so it raises k until the function enough accepts the candidates and
// their largest distance. If the graph does not help, it returns all of within.
func (s *vectorSearch) narrow(k int, within *roaring.Bitmap, enough func(*roaring.Bitmap, float64) bool) *roaring.Bitmap {
	owners := &s.index.owners
	accept := func(id vector.ID) bool {
		return uint32(id) < owners.size && slices.ContainsFunc(*owners.at(uint32(id)), within.Contains)
	}
	for ; s.r.m.Work(1) && s.usesGraph(k, within); k *= 4 {
		hits := s.query.Nearest(k, max(k, s.EF), accept, func() bool { return s.r.m.Work(s.work) })
		if len(hits) < k {
			break
		}
		found := roaring.New()
		for _, hit := range hits {
			found.AddMany(*owners.at(uint32(hit.ID)))
		}
		if found.And(within); enough(found, hits[k-1].Distance) {
			return found
		}
	}
	return within
}

func (s *vectorSearch) inRange(within *roaring.Bitmap) *roaring.Bitmap {
	const firstBatch = 32
	within = s.narrow(firstBatch, within, func(_ *roaring.Bitmap, farthest float64) bool {
		return farthest > s.Radius*(1+s.Epsilon)
	})
	s.matches = s.r.filter(within, func(d *document) bool {
		distance, ok := s.distance(d)
		return ok && distance <= s.Radius
	})
	return s.matches
}

type neighbor struct {
	*document
	distance float64
}

func compareNeighbors(a, b neighbor) int {
	if a.distance != b.distance {
		return cmp.Compare(a.distance, b.distance)
	}
	return strings.Compare(a.key, b.key)
}

func (s *vectorSearch) nearest(within *roaring.Bitmap) *roaring.Bitmap {
	within = s.narrow(max(s.K, 1), within, func(found *roaring.Bitmap, _ float64) bool {
		return found.GetCardinality() >= uint64(s.K)
	})
	best := pipeline.Top[neighbor]{Limit: s.K, Compare: compareNeighbors}
	for d := range s.r.documents(within) {
		if distance, ok := s.distance(d); ok && best.Admits(neighbor{d, distance}) {
			best.Add(neighbor{d, distance})
		}
	}
	found := union{size: s.r.size}
	for i := 0; i < len(best.Items) && s.r.m.Work(1); i++ {
		found.add(best.Items[i].number)
	}
	s.matches = found.within(within)
	return s.matches
}
