package rdb

import "github.com/quorate/quorate/fsm/keyspace"

// This file validates a large value that an atomic restore has sent in parts, and that Grow has
// reassembled (parts.go). Even if each part is valid, the result may be an empty collection or an
// unfinished object, which must not be stored under a key.

// Complete reports whether a value that Grow has built is valid as the value of a key. That is not
// certain if a client has supplied the parts.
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
