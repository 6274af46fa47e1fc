package sketch

import "github.com/quorate/quorate/internal/murmur"

// Sketches, such as Bloom filters, hash each item to positions in an array. This file selects
// between Quorate's own hash and Redis's, and records the choice in the stored form (the image).
//
// A sketch with the option RedisHash puts each item where Redis 8 puts it, so that the value can
// move between the servers. A sketch cannot list its items, so it keeps its hash for life.

// redisMark is an additional last field in the image of such a sketch. Release 0.7.0 rejects it.
const redisMark = 1 << 63

// topKFingerprintSeed is the seed for the fingerprint of a Top-K item.
const topKFingerprintSeed = 1919

func marked(fields []uint64, redis bool) []uint64 {
	if redis {
		return append(fields, redisMark)
	}
	return fields
}

// Marked reports whether the fields of a Bloom or cuckoo filter select Redis's hash.
func Marked(fields []uint64) bool { return len(fields) > 0 && fields[len(fields)-1] == redisMark }

// mark consumes redisMark, if it is the last of the remaining fields.
func (r *fieldReader) mark() bool {
	found := Marked(r.rest)
	if found {
		r.rest = r.rest[:len(r.rest)-1]
	}
	return found
}

// HasRedisHash reports whether a sketch uses Redis's hash.
func HasRedisHash(s Sketch) bool {
	switch s := s.(type) {
	case *Bloom:
		return s.RedisHash
	case *Cuckoo:
		return s.RedisHash
	case *CountMin:
		return s.RedisHash
	case *TopK:
		return s.RedisHash
	}
	return false
}

// bloomHash yields an item's positions in a Bloom filter. Redis uses double hashing.
type bloomHash struct {
	generator
	redis bool
}

func (b *Bloom) hash(item []byte) bloomHash {
	if !b.RedisHash {
		return bloomHash{generator: hashItem(item)}
	}
	first := murmur.Sum64(item, murmur.M64)
	return bloomHash{generator{first, murmur.Sum64(item, first)}, true}
}

func (h *bloomHash) layer(i int) bloomHash {
	if h.redis {
		return *h
	}
	return bloomHash{generator: h.fork(i)}
}

func (h *bloomHash) position(bits int64) int64 {
	if !h.redis {
		return h.below(bits)
	}
	bit := int64(h.state % uint64(bits))
	h.state += h.step
	return bit
}

// rowHash yields an item's cell in each row of a table. The rows must be visited in order.
type rowHash struct {
	own   generator
	item  []byte
	redis bool
}

func hashRows(item []byte, redis bool) rowHash {
	if redis {
		return rowHash{item: item, redis: true}
	}
	return rowHash{own: hashItem(item)}
}

func (h *rowHash) fingerprint() uint32 {
	if h.redis {
		return murmur.Sum32(h.item, topKFingerprintSeed)
	}
	return uint32(h.own.next())
}

func (h *rowHash) cell(row, width int64) int64 {
	if h.redis {
		return row*width + int64(murmur.Sum32(h.item, uint32(row)))%width
	}
	return row*width + h.own.below(width)
}

// HashCost returns the steps of hashing an item that Cost does not include. Redis's hash reads the
// whole item again for each row.
func HashCost(s Sketch, item []byte) int64 {
	const bytesPerStep = 16
	var rows int64
	if c, ok := s.(*CountMin); ok && c.RedisHash {
		rows = c.Depth
	} else if t, ok := s.(*TopK); ok && t.RedisHash {
		rows = t.Depth
	}
	return rows * int64(len(item)/bytesPerStep)
}
