package zsetcmd

import (
	"math"
	"strconv"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/geo"
	"github.com/quorate/quorate/fsm/keyspace"
)

// geoadd implements GEOADD key [NX | XX] [CH] longitude latitude member
// [longitude latitude member ...]. It is ZADD with the positions' geohashes as
// scores.
//
// Source: Redis 7.0 docs for GEOADD. Reply: that of ZADD.
func geoadd(c *call.WriteCall) {
	first, nx, xx := 2, false, false
options:
	for ; first < len(c.Args); first++ {
		switch a := c.Args[first]; {
		case call.IsWord(a, "NX"):
			nx = true
		case call.IsWord(a, "XX"):
			xx = true
		case call.IsWord(a, "CH"): // Passed on to ZADD.
		default:
			break options
		}
	}
	places := c.Args[first:]
	if len(places)%3 != 0 || nx && xx {
		c.Error(call.ErrSyntax)
		return
	}
	args := append(make([][]byte, 0, first+len(places)/3*2), c.Args[:first]...)
	for i := 0; i < len(places); i += 3 {
		p, ok := parseGeoPoint(&c.Request, first+i)
		if !ok {
			return
		}
		args = append(args, strconv.AppendInt(nil, int64(p.Score()), 10), places[i+2])
	}
	args[0] = []byte("zadd") // The command is also propagated as ZADD.
	c.Args = args
	setScores(c, zaddOptions{})
}

// parseGeoPoint parses a longitude at argument i and a latitude after it, or writes the error.
func parseGeoPoint(c *call.Request, i int) (p geo.Point, ok bool) {
	if p.Longitude, ok = keyspace.ParseFloat(c.Args[i]); ok {
		p.Latitude, ok = keyspace.ParseFloat(c.Args[i+1])
	}
	switch {
	case !ok:
		c.Error(call.ErrNotFloat)
	case !p.Valid():
		c.Error(errGeoPoint(p.Longitude, p.Latitude))
		ok = false
	}
	return p, ok
}

// geoUnit parses argument i as a unit and returns its length in meters, or writes the error.
func geoUnit(c *call.Request, i int) (metres float64, ok bool) {
	switch a := c.Args[i]; {
	case call.IsWord(a, "M"):
		return 1, true
	case call.IsWord(a, "KM"):
		return 1000, true
	case call.IsWord(a, "FT"):
		return 0.3048, true
	case call.IsWord(a, "MI"):
		return 1609.34, true
	}
	c.Error(errGeoUnit)
	return 0, false
}

// geodist implements GEODIST key member1 member2 [M | KM | FT | MI].
//
// Source: Redis 7.0 docs for GEODIST. Reply: the distance with four decimals, or
// null if the key or a member is missing.
func geodist(c *call.ReadCall) {
	unit := 1.0
	switch {
	case len(c.Args) > 5:
		c.Error(call.ErrSyntax)
		return
	case len(c.Args) == 5:
		var ok bool
		if unit, ok = geoUnit(&c.Request, 4); !ok {
			return
		}
	}
	z, ok := findZSet(c, c.Args[1])
	if !ok {
		return
	}
	if z != nil {
		a, okA := z.Score(c.Args[2])
		b, okB := z.Score(c.Args[3])
		if okA && okB {
			replyDistance(&c.Request, geo.Distance(geo.FromScore(a), geo.FromScore(b))/unit)
			return
		}
	}
	c.Null()
}

// replyDistance replies with a distance with four decimals.
func replyDistance(c *call.Request, d float64) {
	var scratch [32]byte
	n := int64(math.RoundToEven(float64(d * 10000))) // Distances are far too small to overflow.
	b := strconv.AppendInt(scratch[:0], n/10000, 10)
	b = append(b, '.')
	for rest, unit := n%10000, int64(1000); unit > 0; unit /= 10 {
		b = append(b, byte('0'+rest/unit%10))
	}
	c.Bulk(b)
}

// replyDegrees replies with a coordinate with up to 17 decimals.
func replyDegrees(c *call.Request, f float64) {
	var scratch [32]byte
	b := strconv.AppendFloat(scratch[:0], f, 'f', 17, 64)
	for b[len(b)-1] == '0' {
		b = b[:len(b)-1]
	}
	if b[len(b)-1] == '.' {
		b = b[:len(b)-1]
	}
	c.Double(b)
}

// replyPoint replies with longitude and latitude.
func replyPoint(c *call.Request, p geo.Point) {
	c.Array(2)
	replyDegrees(c, p.Longitude)
	replyDegrees(c, p.Latitude)
}

// geohash implements GEOHASH key [member [member ...]].
//
// Source: Redis 7.0 docs for GEOHASH. Reply: eleven letters for each member, null
// for one that is missing.
func geohash(c *call.ReadCall) {
	z, ok := findZSet(c, c.Args[1])
	if !ok {
		return
	}
	c.Array(len(c.Args) - 2)
	var scratch [16]byte
	for _, member := range c.Args[2:] {
		if z != nil {
			if score, ok := z.Score(member); ok {
				c.Bulk(geo.AppendText(scratch[:0], score))
				continue
			}
		}
		c.Null()
	}
}

// geopos implements GEOPOS key [member [member ...]].
//
// Source: Redis 7.0 docs for GEOPOS. Reply: longitude and latitude for each
// member, a null array for one that is missing.
func geopos(c *call.ReadCall) {
	z, ok := findZSet(c, c.Args[1])
	if !ok {
		return
	}
	c.Array(len(c.Args) - 2)
	for _, member := range c.Args[2:] {
		if z != nil {
			if score, ok := z.Score(member); ok {
				replyPoint(&c.Request, geo.FromScore(score))
				continue
			}
		}
		c.NullArray()
	}
}

// geoStoreKeys returns the key extractor of GEORADIUS or GEORADIUSBYMEMBER. options is the index of
// the first option. Only the last STORE or STOREDIST counts.
func geoStoreKeys(options int) func(args [][]byte) ([]int, bool) {
	return func(args [][]byte) ([]int, bool) {
		stored := 0
		for i := options; i < len(args)-1; i++ {
			switch {
			case call.IsWord(args[i], "COUNT"):
				i++
			case call.IsWord(args[i], "STORE"), call.IsWord(args[i], "STOREDIST"):
				i++
				stored = i
			}
		}
		if stored == 0 {
			return []int{1}, true
		}
		return []int{1, stored}, true
	}
}

// geoStoreSpecs returns the key specifications of GEORADIUS or GEORADIUSBYMEMBER.
func geoStoreSpecs(options int) []command.KeySpec {
	return []command.KeySpec{
		{Flags: command.KeyRO | command.KeyAccess, Pos: 1, Step: 1},
		{Flags: command.KeyOW | command.KeyUpdate, Keyword: "STORE", Pos: options, Step: 1},
		{Flags: command.KeyOW | command.KeyUpdate, Keyword: "STOREDIST", Pos: options, Step: 1},
	}
}

// readingGeo returns the Command.Reading of GEORADIUS or GEORADIUSBYMEMBER: without
// STORE they only read.
func readingGeo(reads *call.Command, keys func(args [][]byte) ([]int, bool)) func(args [][]byte) *call.Command {
	return func(args [][]byte) *call.Command {
		if found, _ := keys(args); len(found) > 1 {
			return nil
		}
		return reads
	}
}

// The forms of GEORADIUS and GEORADIUSBYMEMBER that only read.
var (
	georadiusReads         = &call.Command{Read: func(c *call.ReadCall) { replyGeo(c, geoAroundStore) }, Allocates: geoAroundStore.bytes}
	georadiusbymemberReads = &call.Command{Read: func(c *call.ReadCall) { replyGeo(c, geoByMemberStore) }, Allocates: geoByMemberStore.bytes}
)

func init() {
	for _, c := range geoCommands {
		switch c.Name {
		case "GEORADIUS":
			georadiusReads.Spec = c.Spec
		case "GEORADIUSBYMEMBER":
			georadiusbymemberReads.Spec = c.Spec
		}
	}
}
