package backup

import (
	"crypto/sha256"
	"io"
	"iter"
	"math"

	"github.com/quorate/quorate/fsm/keyspace"
)

// This file avoids false differences when the tool compares a key (an item) with its copy on a
// server, and one of the two comes from Redis. It concerns objects: values of Redis's module types,
// such as time series or t-digests, whose internal state can differ between Quorate and Redis. If
// the full digests differ, compare.go can fall back to the state that Redis stores, and then to an
// outline: the part of the state that the same commands make equal in both.

// redisDigestOf is like digestOf, but omits the state of an object that Redis does not keep.
func redisDigestOf(v *keyspace.Value, key []byte, nowMs int64) (d digest) {
	t := v.ObjectType()
	if _, portable := v.RedisModule(); t == nil || t.Redis == nil || !portable {
		return digestOf(v, nowMs)
	}
	s := &itemSummer{summer{h: sha256.New()}}
	s.number(t.RedisID)
	t.Redis.Write(v.Object(), key, s)
	s.h.Sum(d[:0])
	return d
}

// outliner is an object whose internal state can differ from Redis's after the same commands.
type outliner interface {
	Outline(w io.Writer, key []byte, rules bool) bool
}

// sameOutline reports whether the item's value and the server's both have an outline, and the two
// are equal.
func (it *item) sameOutline(theirs *keyspace.Value) bool {
	outline := func(v *keyspace.Value) (d digest) {
		h := sha256.New()
		if o, ok := v.Object().(outliner); ok && o.Outline(h, it.key, !it.onRedis) { // Redis's DUMP has no rules.
			h.Sum(d[:0])
		}
		return d
	}
	if t := it.value.ObjectType(); t == nil || t != theirs.ObjectType() {
		return false
	}
	ours := outline(&it.value)
	return ours != digest{} && ours == outline(theirs)
}

// itemSummer hashes the items of a module value.
type itemSummer struct{ summer }

// Unsigned implements keyspace.ItemWriter.
func (s *itemSummer) Unsigned(all ...uint64) {
	for _, n := range all {
		s.number(n)
	}
}

// Double implements keyspace.ItemWriter.
func (s *itemSummer) Double(all ...float64) {
	for _, f := range all {
		s.number(math.Float64bits(f))
	}
}

// Bytes implements keyspace.ItemWriter.
func (s *itemSummer) Bytes(b []byte) { s.bytes(b) }

// Parts implements keyspace.ItemWriter.
func (s *itemSummer) Parts(n int64, parts iter.Seq[[]byte]) {
	s.number(uint64(n))
	for part := range parts {
		s.h.Write(part)
	}
}
