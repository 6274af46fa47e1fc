// Package excerpt copies the part of a collection that some commands can reach.
//
// A command with keys in several shards runs in one of them, and the others send it their values.
// With an excerpt, popping one element does not transfer the whole list. Each command declares what
// it can reach as an extent (call.Extent).
//
// The commands of the given extents, run in any order, have the same replies and events on the excerpt
// as on the whole value. In particular, they cannot empty an excerpt.
package excerpt

import (
	"bytes"
	"math"

	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/listpack"
)

// Plan describes an excerpt before it is copied. It is valid until the value changes.
type Plan struct {
	Copied, Omitted int // Numbers of elements.
	Build           func() keyspace.Value
}

// Of plans the excerpt of v, or returns nil if the commands need the whole value. isCapture means that
// v is the stream of a capture.
func Of(v *keyspace.Value, extents []call.Extent, isCapture bool) *Plan {
	count := 0
	for i := range extents {
		if extents[i].Kind != v.Kind() {
			return nil
		}
		count = int(min(int64(count)+extents[i].Count, call.Unlimited/2))
	}
	var p Plan
	switch v.Kind() {
	case keyspace.KindList:
		p = Plan{2 * count, v.List().Len() - 2*count, func() keyspace.Value { return listEnds(v.List(), count) }}
	case keyspace.KindZSet:
		p = Plan{2 * count, v.ZSet().Len() - 2*count, func() keyspace.Value { return zsetEnds(v.ZSet(), count) }}
	case keyspace.KindSet:
		n := len(extents) + 1
		p = Plan{n, v.Set().Len() - n, func() keyspace.Value { return members(v.Set(), extents) }}
	case keyspace.KindStream:
		return ofStream(v.Stream(), extents, isCapture) // Even an empty one may have large groups.
	case keyspace.KindObject:
		return ofObject(v.Object(), extents)
	case keyspace.KindString, keyspace.KindHash:
	}
	if p.Copied == 0 || p.Omitted <= 0 {
		return nil
	}
	return &p
}

// ofObject plans an excerpt with the newest elements of an object. It counts bytes instead of elements.
func ofObject(o keyspace.Object, extents []call.Extent) *Plan {
	from := uint64(math.MaxInt64)
	for i := range extents {
		from = min(from, extents[i].After.MS)
	}
	if series, ok := o.(interface{ Since(t int64) keyspace.Object }); ok {
		if part := series.Since(int64(from)); part != nil && part.MemUsage() < o.MemUsage() {
			return &Plan{part.MemUsage(), o.MemUsage() - part.MemUsage(), func() keyspace.Value { return keyspace.NewObjectValue(part) }}
		}
	}
	return nil
}

var limits = keyspace.DefaultLimits()

func listEnds(from *keyspace.List, n int) keyspace.Value {
	to := &keyspace.List{}
	for _, start := range []int{0, from.Len() - n} {
		from.Range(start, start+n-1, func(element []byte) bool {
			to.PushRight(element, &limits)
			return true
		})
	}
	return keyspace.NewListValue(to)
}

func zsetEnds(from *keyspace.ZSet, n int) keyspace.Value {
	to := keyspace.NewBigZSet(2 * n) // The compact encoding would lose the sign of a zero.
	for _, start := range []int{0, from.Len() - n} {
		from.Range(start, start+n, false, func(member []byte, score float64) bool {
			to.Add(bytes.Clone(member), score, &limits)
			return true
		})
	}
	return keyspace.NewZSetValue(to)
}

// members copies the named members, and one other.
func members(from *keyspace.Set, extents []call.Extent) keyspace.Value {
	to := &keyspace.Set{}
	for _, x := range extents {
		if from.Contains(x.Member) {
			to.Add(x.Member, &limits)
		}
	}
	var scratch listpack.Scratch
	for i := 0; !to.Add(from.At(i, &scratch), &limits); i++ {
	}
	return keyspace.NewSetValue(to)
}
