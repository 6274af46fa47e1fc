package sketch

import (
	"encoding/binary"

	"github.com/quorate/quorate/fsm/commands/sketchcmd/paged"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/rdb"
)

// Sketches, such as Bloom filters, can be imported from and exported to Redis, which stores them
// differently. Quorate's own stored form is an image: numeric fields and byte arrays (sections).
//
// The files redis_*.go convert sketches from and to the layouts that Redis 8.8 was observed to use.
// Each reader builds an image, so that the type's Open function validates values from both sources.

// RedisWriter is a sketch that has a layout in Redis.
type RedisWriter interface {
	// WriteRedis writes the items of a Portable sketch.
	WriteRedis(w keyspace.ItemWriter)
}

// Portable reports whether Redis can use a sketch.
func Portable(s Sketch) bool {
	switch s := s.(type) {
	case *TDigest:
		return true
	case *CountMin:
		return s.RedisHash && s.older == nil
	}
	return HasRedisHash(s)
}

var errRedisLimit = rdb.Unconvertible("its size or a parameter exceeds Quorate's limits for the type")

// sectionReader collects sections of up to MaxBytes in total.
type sectionReader struct {
	sections []*paged.Array
	bytes    int64
}

func (s *sectionReader) add(b []byte) (fits bool) {
	if s.bytes += int64(len(b)); s.bytes > MaxBytes {
		return false
	}
	a := &paged.Array{}
	a.Append(b)
	s.sections = append(s.sections, a)
	return true
}

// appendPacked appends a structure of numbers as SCANDUMP does: little-endian, without padding.
func appendPacked(dst []byte, v any) []byte {
	dst, _ = binary.Append(dst, binary.LittleEndian, v) // Only a type without a fixed size fails.
	return dst
}

// parsePacked reverses appendPacked, and reports whether b has exactly the size of v.
func parsePacked(b []byte, v any) bool {
	n, err := binary.Decode(b, binary.LittleEndian, v)
	return err == nil && n == len(b)
}
