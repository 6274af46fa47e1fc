package zsetcmd

import (
	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/keyspace"
)

// This file estimates the memory that ZRANGESTORE, ZRANDMEMBER and geo searches allocate for the
// part of a sorted set that they select (call.Command.Allocates). A command that would not fit into
// memory can then be refused before it runs.

// largeZSet returns the sorted set at key and the average bytes of its members. It returns nil if no
// part of the value can matter.
func largeZSet(c *call.ReadCall, key []byte) (_ *keyspace.ZSet, memberBytes int64) {
	const small = 32 << 10
	if e := c.Peek(key); e != nil && e.Kind() == keyspace.KindZSet && e.MemUsage() > small {
		return e.ZSet(), int64(e.MemUsage()/e.ZSet().Len() + 1)
	}
	return nil, 0
}

func rangeBytes(c *call.ReadCall, _ *call.Command) int64 {
	z, memberBytes := largeZSet(c, c.Args[2])
	q, ok := parseZrangeQuery(c, 2, byAny, anyOrder, true)
	if z == nil || !ok {
		return 0
	}
	start, end := q.span(z)
	return int64(end-start) * memberBytes
}

// sampleBytes returns the size of the set of ranks that ZRANDMEMBER has drawn.
func sampleBytes(c *call.ReadCall, _ *call.Command) int64 {
	const rankBytes = 40
	if len(c.Args) > 2 {
		if count, _ := keyspace.ParseInt(c.Args[2]); count > 0 && count < int64(call.Elements(c.Peek(c.Args[1]))) {
			return count * rankBytes
		}
	}
	return 0
}

// bytes estimates the memory of a search, assuming that every member in the scanned cells matches.
func (f geoForm) bytes(c *call.ReadCall, _ *call.Command) int64 {
	z, memberBytes := largeZSet(c, c.Args[f.source()])
	if z == nil {
		return 0
	}
	q, ok := parseGeoOptions(c, f, z)
	if !ok {
		return 0
	}
	var found, stored int64
	for _, span := range q.shape.Spans(nil) {
		start, end := z.ScoreSpan(keyspace.ScoreRange{Min: span.From, Max: span.To, MaxExcl: true})
		found += int64(end - start)
	}
	if q.any {
		found = min(found, q.count)
	}
	if q.store != nil {
		if stored = found; q.count > 0 {
			stored = min(found, q.count)
		}
	}
	return (2*found + stored) * memberBytes // The list of matches is copied as it grows.
}
