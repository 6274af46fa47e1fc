package search

import (
	"math"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/quorate/quorate/fsm/geo"
	"github.com/quorate/quorate/fsm/search/query"
	"github.com/quorate/quorate/fsm/search/schema"
	"github.com/quorate/quorate/fsm/search/text"
)

// This file answers the numeric ranges and geographic radius conditions of search queries, from a
// B-tree of values and document numbers. Each document also stores its own values, as two 32-bit
// cells for each float64, so it can be tested without the tree. The parameter within holds the
// candidates that the rest of the query has left.

// A numberIndex indexes a NUMERIC field, or the geohashes of a GEO field.
type numberIndex struct{ tree tree[numberEntry] }

type numberEntry struct {
	value float64
	doc   uint32
}

const cellsPerNumber = 2

func numberAt(cells []uint32) float64 {
	return math.Float64frombits(uint64(cells[0])<<32 | uint64(cells[1]))
}

func newNumberIndex() *numberIndex {
	return &numberIndex{newTree(func(a, b numberEntry) bool { return a.value < b.value || a.value == b.value && a.doc < b.doc })}
}

func (n *numberIndex) cellBytes() int { return 16 }

func (n *numberIndex) encode(dst []uint32, v *fieldValues, _ []uint32, _ text.Language) []uint32 {
	for _, x := range v.numbers {
		dst = append(dst, uint32(math.Float64bits(x)>>32), uint32(math.Float64bits(x)))
	}
	return dst
}

func (n *numberIndex) replace(doc uint32, old, next []uint32) {
	for ; len(old) > 0; old = old[cellsPerNumber:] {
		itemsOf(n.tree).Delete(numberEntry{numberAt(old), doc})
	}
	for ; len(next) > 0; next = next[cellsPerNumber:] {
		itemsOf(n.tree).Set(numberEntry{numberAt(next), doc})
	}
}

func (r *Reader) inRange(n *query.Node, within *roaring.Bitmap) *roaring.Bitmap {
	spans := []geo.Span{{From: n.Min, To: n.Max}}
	return r.withNumber(n.Field, spans, within, func(x float64) bool { return n.Min <= x && x <= n.Max })
}

// withinGrid moves a point off the eastern and northern edges, where its geohash would overflow.
func withinGrid(p geo.Point) geo.Point {
	const margin = 1e-9
	return geo.Point{Longitude: min(p.Longitude, geo.MaxLongitude-margin), Latitude: min(p.Latitude, geo.MaxLatitude-margin)}
}

func (r *Reader) inCircle(n *query.Node, within *roaring.Bitmap) *roaring.Bitmap {
	// GEOSEARCH's cells can miss points of a circle that is very large or near a pole.
	const largestRadius, highestLatitude = 200_000, 70
	spans := []geo.Span{{From: 0, To: math.Inf(1)}}
	if wider := *n.Circle; wider.Radius <= largestRadius && math.Abs(wider.Center.Latitude) <= highestLatitude {
		wider.Center, wider.Radius = withinGrid(wider.Center), 1.2*wider.Radius
		spans = wider.Spans(nil)
	}
	finder := geo.NewFinder(n.Circle)
	return r.withNumber(n.Field, spans, within, func(hash float64) bool {
		_, inside := finder.Find(geo.FromScore(hash))
		return inside
	})
}

// withNumber returns the documents that have a matching number, all of which lie in the spans. If
// those have over twice as many entries as there are candidates, it tests the candidates instead.
func (r *Reader) withNumber(f *schema.Field, spans []geo.Span, within *roaring.Bitmap, matches func(float64) bool) *roaring.Bitmap {
	found, budget := union{size: r.size}, 2*int64(within.GetCardinality())
	for _, span := range spans {
		ascend(r.x.fields[f.Number].(*numberIndex).tree, numberEntry{value: span.From}, func(e numberEntry) bool {
			if budget--; matches(e.value) {
				found.add(e.doc)
			}
			return e.value <= span.To && budget >= 0 && r.m.Work(1)
		})
	}
	if budget >= 0 {
		return found.within(within)
	}
	return r.filter(within, func(d *document) bool {
		for cells := d.field(f.Number); len(cells) > 0 && r.m.Work(1); cells = cells[cellsPerNumber:] {
			if matches(numberAt(cells)) {
				return true
			}
		}
		return false
	})
}
