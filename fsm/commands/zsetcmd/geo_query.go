package zsetcmd

import (
	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/geo"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/rules"
)

// geoForm distinguishes the commands that search for positions.
type geoForm uint8

const (
	geoSearch      geoForm = iota // GEOSEARCH: centre and shape are options
	geoSearchStore                // GEOSEARCHSTORE
	geoAround                     // GEORADIUS: a circle around a position
	geoAroundStore                // the same, and STORE is allowed
	geoByMember                   // GEORADIUSBYMEMBER: a circle around a member
	geoByMemberStore
)

// geoQuery holds the parsed arguments of a search.
type geoQuery struct {
	form  geoForm
	zset  *keyspace.ZSet // Nil if the key is missing.
	shape geo.Shape

	withDist, withHash, withCoord bool
	order                         geoOrder
	count                         int64 // Zero means no limit.
	// Stop at the first count matches, which need not be the nearest.
	any bool

	store     []byte // The destination key, or nil to reply with the result.
	storeDist bool   // Store distances as the scores.

	fromMember, fromPoint, byRadius, byBox, byPolygon bool
}

type geoOrder uint8

const (
	geoUnsorted geoOrder = iota
	geoNearestFirst
	geoFarthestFirst
)

// isSearch reports whether the command is GEOSEARCH or GEOSEARCHSTORE.
func (f geoForm) isSearch() bool { return f <= geoSearchStore }

// storable reports whether the command accepts STORE and STOREDIST with a key.
func (f geoForm) storable() bool { return f == geoAroundStore || f == geoByMemberStore }

// parseGeoQuery parses a search, or writes the error. It detects errors in the same order as Redis.
func parseGeoQuery(c *call.ReadCall, form geoForm) (q geoQuery, ok bool) {
	z, ok := findZSet(c, c.Args[form.source()])
	if !ok {
		return q, false
	}
	return parseGeoOptions(c, form, z)
}

// source returns the position of the key that is searched.
func (f geoForm) source() int {
	if f == geoSearchStore {
		return 2
	}
	return 1
}

// parseGeoOptions is parseGeoQuery after the lookup of the key. z is nil if that is missing.
func parseGeoOptions(c *call.ReadCall, form geoForm, z *keyspace.ZSet) (q geoQuery, ok bool) {
	q.form, q.zset = form, z
	first := form.source() + 1
	if form == geoSearchStore {
		q.store = c.Args[1]
	}
	switch form {
	case geoAround, geoAroundStore:
		first = 6
		if q.shape.Center, ok = parseGeoPoint(&c.Request, 2); !ok || !geoRadius(&c.Request, &q.shape, 4) {
			return q, false
		}
	case geoByMember, geoByMemberStore:
		first = 5
		// If the key is missing, Redis validates neither the member nor the radius.
		if q.zset != nil && !(geoCenter(&c.Request, &q, 2) && geoRadius(&c.Request, &q.shape, 3)) {
			return q, false
		}
	}
	for i := first; i < len(c.Args); {
		n := geoOption(&c.Request, &q, i)
		if n == 0 {
			return q, false
		}
		i += n
	}
	return q, geoCheck(&c.Request, &q)
}

// geoOption parses the option at argument i and returns how many arguments it has taken, or writes
// the error and returns 0.
func geoOption(c *call.Request, q *geoQuery, i int) int {
	a, more := c.Args[i], len(c.Args)-i-1
	switch {
	case call.IsWord(a, "WITHDIST"):
		q.withDist = true
	case call.IsWord(a, "WITHHASH"):
		q.withHash = true
	case call.IsWord(a, "WITHCOORD"):
		q.withCoord = true
	case call.IsWord(a, "ANY"):
		q.any = true
	case call.IsWord(a, "ASC"):
		q.order = geoNearestFirst
	case call.IsWord(a, "DESC"):
		q.order = geoFarthestFirst
	case call.IsWord(a, "COUNT") && more >= 1:
		var ok bool
		if q.count, ok = c.IntArg(i + 1); !ok {
			return 0
		}
		if q.count <= 0 {
			c.Error(errGeoCount)
			return 0
		}
		return 2
	case call.IsWord(a, "STORE") && more >= 1 && q.form.storable():
		q.store, q.storeDist = c.Args[i+1], false
		return 2
	case call.IsWord(a, "STOREDIST") && more >= 1 && q.form.storable():
		q.store, q.storeDist = c.Args[i+1], true
		return 2
	case call.IsWord(a, "STOREDIST") && q.form == geoSearchStore:
		q.storeDist = true
	default:
		return geoArea(c, q, i)
	}
	return 1
}

// geoArea is like geoOption, for the options that specify the center and shape of GEOSEARCH.
func geoArea(c *call.Request, q *geoQuery, i int) int {
	a, more := c.Args[i], len(c.Args)-i-1
	switch {
	case !q.form.isSearch():
	case q.byPolygon && !call.IsWord(a, "BYPOLYGON"): // A polygon defines its own center.
	case call.IsWord(a, "FROMMEMBER") && more >= 1 && !q.fromPoint:
		q.fromMember = true
		if q.zset != nil && !geoCenter(c, q, i+1) {
			return 0
		}
		return 2
	case call.IsWord(a, "FROMLONLAT") && more >= 2 && !q.fromMember:
		q.fromPoint = true
		var ok bool
		if q.shape.Center, ok = parseGeoPoint(c, i+1); !ok {
			return 0
		}
		return 3
	case call.IsWord(a, "BYRADIUS") && more >= 2 && !q.byBox:
		q.byRadius = true
		if !geoRadius(c, &q.shape, i+1) {
			return 0
		}
		return 3
	case call.IsWord(a, "BYBOX") && more >= 3 && !q.byRadius:
		q.byBox = true
		if !geoBox(c, &q.shape, i+1) {
			return 0
		}
		return 4
	case call.IsWord(a, "BYPOLYGON") && more >= 2 && !q.fromMember && !q.fromPoint && !q.byRadius && !q.byBox:
		q.byPolygon = true
		return geoPolygon(c, &q.shape, i+1)
	}
	c.Error(call.ErrSyntax)
	return 0
}

// polygonOption describes BYPOLYGON, which Valkey added in 9.0. It skips the argument of
// FROMMEMBER, which could be the same word.
var polygonOption = call.Option{Word: "BYPOLYGON", From: 2, Level: rules.LaterCommands, In: func(args [][]byte) bool {
	for i := 2; i < len(args); i++ {
		if call.IsWord(args[i], "FROMMEMBER") {
			i++
		} else if call.IsWord(args[i], "BYPOLYGON") {
			return true
		}
	}
	return false
}}

// geoPolygon parses the number of vertices at argument i and their positions, and returns how many
// arguments the option has, or writes the error and returns 0.
func geoPolygon(c *call.Request, s *geo.Shape, i int) int {
	n, ok := keyspace.ParseInt(c.Args[i])
	switch {
	case !ok:
		c.Error(errGeoVertices)
		return 0
	case n < 3 || n > int64(len(c.Args)-i-1)/2:
		c.Error(errGeoPolygon)
		return 0
	}
	vertices := make([]geo.Point, n)
	for j := range vertices {
		if vertices[j], ok = parseGeoPoint(c, i+1+2*j); !ok {
			return 0
		}
	}
	*s = geo.NewPolygon(vertices)
	return 2 + 2*len(vertices)
}

// geoCenter makes the member at argument i the center, or writes the error.
func geoCenter(c *call.Request, q *geoQuery, i int) bool {
	score, ok := q.zset.Score(c.Args[i])
	if !ok {
		c.Error(errGeoMember)
		return false
	}
	q.shape.Center = geo.FromScore(score)
	return true
}

// geoRadius parses a radius at argument i and a unit after it, or writes the error.
func geoRadius(c *call.Request, s *geo.Shape, i int) (ok bool) {
	if s.Radius, ok = keyspace.ParseFloat(c.Args[i]); !ok {
		c.Error(errGeoRadius)
		return false
	}
	if s.Radius < 0 {
		c.Error(errGeoRadiusNegative)
		return false
	}
	s.Unit, ok = geoUnit(c, i+1)
	return ok
}

// geoBox parses width, height and unit starting at argument i, or writes the error.
func geoBox(c *call.Request, s *geo.Shape, i int) (ok bool) {
	s.Box = true
	if s.Width, ok = keyspace.ParseFloat(c.Args[i]); !ok {
		c.Error(errGeoWidth)
		return false
	}
	if s.Height, ok = keyspace.ParseFloat(c.Args[i+1]); !ok {
		c.Error(errGeoHeight)
		return false
	}
	if s.Width < 0 || s.Height < 0 {
		c.Error(errGeoBoxNegative)
		return false
	}
	s.Unit, ok = geoUnit(c, i+2)
	return ok
}

// geoCheck rejects missing and conflicting options, and sets the default order.
func geoCheck(c *call.Request, q *geoQuery) bool {
	switch {
	case q.store != nil && (q.withDist || q.withHash || q.withCoord):
		c.Error(errGeoStore(q.form == geoSearchStore))
	case q.form.isSearch() && !q.fromMember && !q.fromPoint && !q.byPolygon:
		c.Error(errGeoFrom(call.CString(c.Args[0])))
	case q.form.isSearch() && !q.byRadius && !q.byBox && !q.byPolygon:
		c.Error(errGeoBy(call.CString(c.Args[0])))
	case q.any && q.count == 0:
		c.Error(errGeoAny)
	default:
		if q.count > 0 && q.order == geoUnsorted && !q.any {
			q.order = geoNearestFirst
		}
		return true
	}
	return false
}
