package zsetcmd

import (
	"math"
	"strconv"

	"github.com/quorate/quorate/fsm/call"
)

// Error replies. Their texts are those of Redis 7.0.15, or of the version that added the command.
const (
	errScoreNaN          = "ERR resulting score is not a number (NaN)"
	errZaddNXXX          = "ERR XX and NX options at the same time are not compatible"
	errZaddGTLTNX        = "ERR GT, LT, and/or NX options at the same time are not compatible"
	errZaddIncr          = "ERR INCR option supports a single increment-element pair"
	errRangeLimit        = "ERR syntax error, LIMIT is only supported in combination with either BYSCORE or BYLEX"
	errRangeScores       = "ERR syntax error, WITHSCORES not supported in combination with BYLEX"
	errWeight            = "ERR weight value is not a float"
	errGeoUnit           = "ERR unsupported unit provided. please use M, KM, FT, MI"
	errGeoMember         = "ERR could not decode requested zset member"
	errGeoRadius         = "ERR need numeric radius"
	errGeoRadiusNegative = "ERR radius cannot be negative"
	errGeoWidth          = "ERR need numeric width"
	errGeoHeight         = "ERR need numeric height"
	errGeoBoxNegative    = "ERR height or width cannot be negative"
	errGeoCount          = "ERR COUNT must be > 0"
	errGeoVertices       = "ERR invalid number of vertices"
	errGeoPolygon        = "ERR GEOSEARCH BYPOLYGON must have at least 3 vertices"
	errGeoAny            = "ERR the ANY argument requires COUNT argument"
)

// errNoInput returns the error reply for a numkeys below 1. name is the command's name in lower
// case.
func errNoInput(name string) string {
	return "ERR at least 1 input key is needed for '" + name + "' command"
}

// errGeoPoint is the reply to a position that can't be stored.
func errGeoPoint(longitude, latitude float64) string {
	return "ERR invalid longitude,latitude pair " + cFloat(longitude) + "," + cFloat(latitude)
}

// cFloat returns a number as Redis prints it with %f.
func cFloat(f float64) string {
	switch {
	case math.IsInf(f, 1):
		return "inf"
	case math.IsInf(f, -1):
		return "-inf"
	}
	return strconv.FormatFloat(f, 'f', 6, 64)
}

// errGeoStore returns the error reply for a search that stores its result and has a WITH option.
func errGeoStore(search bool) string {
	what := "STORE option in GEORADIUS"
	if search {
		what = "GEOSEARCHSTORE"
	}
	return "ERR " + what + " is not compatible with WITHDIST, WITHHASH and WITHCOORD options"
}

// errGeoFrom returns the error reply for a search without a center. name is the command's name as
// the client wrote it.
func errGeoFrom(name string) string {
	return call.ErrFormat("ERR exactly one of FROMMEMBER or FROMLONLAT can be specified for " + name)
}

// errGeoBy is the reply to a search without a shape.
func errGeoBy(name string) string {
	return call.ErrFormat("ERR exactly one of BYRADIUS and BYBOX can be specified for " + name)
}
