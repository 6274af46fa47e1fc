package zsetcmd

import (
	"cmp"
	"slices"
	"strconv"

	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/commands/internal/partialsort"
	"github.com/quorate/quorate/fsm/geo"
	"github.com/quorate/quorate/fsm/keyspace"
)

// geosearch implements GEOSEARCH. Reply: the members. With WITH options, each is an array of the
// member and the requested distance, geohash and position.
//
// Source: Redis 7.0 docs for GEOSEARCH.
func geosearch(c *call.ReadCall) { replyGeo(c, geoSearch) }

// georadiusRO implements GEORADIUS_RO; see geosearch.
func georadiusRO(c *call.ReadCall) { replyGeo(c, geoAround) }

// georadiusbymemberRO implements GEORADIUSBYMEMBER_RO; see geosearch.
func georadiusbymemberRO(c *call.ReadCall) { replyGeo(c, geoByMember) }

func replyGeo(c *call.ReadCall, form geoForm) {
	if q, ok := parseGeoQuery(c, form); ok {
		replyFound(&c.Request, &q)
	}
}

// geosearchstore implements GEOSEARCHSTORE. Reply: the number of stored members. Their scores are
// geohashes, or distances with STOREDIST.
//
// Source: Redis 7.0 docs for GEOSEARCHSTORE.
func geosearchstore(c *call.WriteCall) { storeGeo(c, geoSearchStore, "geosearchstore") }

// georadius implements GEORADIUS. Reply: as for GEOSEARCH, or with STORE or STOREDIST as
// GEOSEARCHSTORE.
func georadius(c *call.WriteCall) { storeGeo(c, geoAroundStore, "georadiusstore") }

// georadiusbymember implements GEORADIUSBYMEMBER; see georadius.
func georadiusbymember(c *call.WriteCall) { storeGeo(c, geoByMemberStore, "georadiusstore") }

func storeGeo(c *call.WriteCall, form geoForm, event string) {
	q, ok := parseGeoQuery(&c.ReadCall, form)
	switch {
	case !ok:
		return
	case q.store == nil:
		if !c.Discard { // Skip the search if the reply is discarded.
			replyFound(&c.Request, &q)
		}
		return
	}
	found := q.find()
	z := keyspace.NewBigZSet(len(found.points))
	for i := range found.points {
		p := &found.points[i]
		score := p.score
		if q.storeDist {
			score = found.distance(p) / q.shape.Unit
		}
		z.Add(found.member(p), score, c.Limits())
	}
	z.ConvertToListpackIfNeeded(c.Limits())
	if q.byPolygon {
		propagateZSet(c, q.store, z)
	} else if q.storeDist && len(found.points) > 0 && c.Propagating() {
		// Propagate the result, because the receiver's C library may compute distances that differ
		// in the last bit.
		c.Propagate([]byte("DEL"), q.store)
		effect := [][]byte{[]byte("ZADD"), q.store}
		for i := range found.points {
			p := &found.points[i]
			effect = append(effect, strconv.AppendFloat(nil, found.distance(p)/q.shape.Unit, 'g', -1, 64), found.member(p))
		}
		c.Propagate(effect...)
	}
	storeZSet(c, q.store, z, event)
	c.AddChanges(max(z.Len()-1, 0))
}

// replyFound runs a search and replies with its result.
func replyFound(c *call.Request, q *geoQuery) {
	found := q.find()
	c.Array(len(found.points))
	parts := 1
	for _, with := range []bool{q.withDist, q.withHash, q.withCoord} {
		if with {
			parts++
		}
	}
	for i := range found.points {
		p := &found.points[i]
		if parts > 1 {
			c.Array(parts)
		}
		c.Bulk(found.member(p))
		if q.withDist {
			replyDistance(c, found.distance(p)/q.shape.Unit)
		}
		if q.withHash {
			c.Int(geo.Signed(p.score))
		}
		if q.withCoord {
			replyPoint(c, geo.FromScore(p.score))
		}
	}
}

// geoResult is the result of a search. Distances with Redis's precision are expensive, so they are
// computed on demand: for a reply, for storing, or to order points at nearly the same distance.
type geoResult struct {
	finder  *geo.Finder
	points  []geoPoint
	members []byte // All members, concatenated.
}

// geoPoint is a member that was found.
type geoPoint struct {
	chord    float64 // The chord to the center, for cheap comparisons.
	dist     float64 // The distance from the center in meters, if known is set.
	known    bool
	score    float64
	from, to int // The member's range in geoResult.members.
}

func (f *geoResult) member(p *geoPoint) []byte { return f.members[p.from:p.to] }

// distance returns a point's distance from the center, in meters.
func (f *geoResult) distance(p *geoPoint) float64 {
	if !p.known {
		p.dist, p.known = f.finder.Distance(geo.FromScore(p.score)), true
	}
	return p.dist
}

// find scans the geohash cells that the shape overlaps, sorts the matches and applies COUNT.
func (q *geoQuery) find() (f geoResult) {
	if q.zset == nil {
		return f
	}
	var scratch [9]geo.Span
	f.finder = geo.NewFinder(&q.shape)
	full := func() bool { return q.any && int64(len(f.points)) >= q.count }
	for _, span := range q.shape.Spans(scratch[:0]) {
		start, end := q.zset.ScoreSpan(keyspace.ScoreRange{Min: span.From, Max: span.To, MaxExcl: true})
		q.zset.Range(start, end, false, func(member []byte, score float64) bool {
			if chord, in := f.finder.Find(geo.FromScore(score)); in {
				from := len(f.members)
				f.members = append(f.members, member...)
				f.points = append(f.points, geoPoint{chord: chord, score: score, from: from, to: len(f.members)})
			}
			return !full()
		})
		if full() {
			break
		}
	}
	q.sort(&f)
	return f
}

// sort orders the points and drops those beyond COUNT. It is stable unless it drops points. See
// package partialsort.
func (q *geoQuery) sort(f *geoResult) {
	keep := len(f.points)
	if q.count > 0 {
		keep = int(min(int64(keep), q.count))
	}
	compare := func(a, b *geoPoint) int {
		if q.order == geoFarthestFirst {
			a, b = b, a
		}
		if n := geo.Order(a.chord, b.chord); n != 0 || a.score == b.score {
			return n
		}
		return cmp.Compare(f.distance(a), f.distance(b))
	}
	switch {
	case q.order == geoUnsorted:
	case keep < len(f.points):
		partialsort.Sort(f.points, 0, keep-1, compare)
	default:
		for i := range f.points {
			f.distance(&f.points[i]) // Cache it now, because the comparison gets copies.
		}
		// Offsets in f.members break ties in the order in which the points were found.
		slices.SortFunc(f.points, func(a, b geoPoint) int {
			if n := compare(&a, &b); n != 0 {
				return n
			}
			return cmp.Compare(a.from, b.from)
		})
	}
	f.points = f.points[:keep]
}
