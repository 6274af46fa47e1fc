package backup

import (
	"crypto/sha256"
	"iter"
	"math"

	"github.com/quorate/quorate/fsm/keyspace"
)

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
