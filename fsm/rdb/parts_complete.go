package rdb

import "github.com/quorate/quorate/fsm/keyspace"

// Complete reports whether a key may have the value that Grow has built. That is not certain if a client
// has supplied the parts.
func Complete(v *keyspace.Value) bool {
	switch v.Kind() {
	case keyspace.KindList:
		return v.List().Len() > 0
	case keyspace.KindSet:
		return v.Set().Len() > 0
	case keyspace.KindZSet:
		return v.ZSet().Len() > 0
	case keyspace.KindHash:
		return v.Hash().Len() > 0
	case keyspace.KindStream:
		return v.Stream().Nodes() == 0 || v.Stream().LastID() != keyspace.StreamID{}
	case keyspace.KindObject:
		_, partial := v.Object().(*incoming)
		return !partial
	default:
		return true
	}
}
