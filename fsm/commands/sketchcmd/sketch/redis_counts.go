package sketch

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"math"
	"slices"

	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/rdb"
	"github.com/quorate/quorate/internal/murmur"
)

// This file converts count-min and Top-K sketches to and from Redis's RDB layout, so that they can
// move between the servers. Reading yields the numeric fields and byte sections of an Image,
// Quorate's stored form, which the type's Open function validates. The field redisMark says that
// the sketch uses Redis's hash function.

// WriteRedis implements RedisWriter.
func (s *CountMin) WriteRedis(w keyspace.ItemWriter) {
	w.Unsigned(uint64(s.Width), uint64(s.Depth), uint64(s.total))
	w.Parts(s.counters.Len(), s.counters.Parts())
}

// ReadRedisCountMin reverses CountMin.WriteRedis.
func ReadRedisCountMin(r keyspace.ItemReader) (Sketch, error) {
	var s sectionReader
	width, depth, total, counters := r.Unsigned(), r.Unsigned(), r.Unsigned(), r.Bytes()
	if width*depth*counterBytes != uint64(len(counters)) {
		return nil, ErrInvalid
	}
	if depth > MaxDepth || total > math.MaxInt64 || !s.add(counters) {
		return nil, errRedisLimit
	}
	return OpenCountMin([]uint64{width, depth, total, redisMark}, s.sections)
}

// redisRanked is an element of Redis's heap. The items follow the heap, each with a final zero
// byte.
type redisRanked struct {
	Fingerprint, Length uint32
	_                   uint64 // An address in the writer's memory.
	Count, _            uint32
}

// WriteRedis implements RedisWriter.
func (t *TopK) WriteRedis(w keyspace.ItemWriter) {
	w.Unsigned(uint64(t.K), uint64(t.Width), uint64(t.Depth))
	w.Double(t.Decay)
	w.Parts(t.buckets.Len(), t.buckets.Parts())
	heap := make([]redisRanked, t.K)
	for i, e := range t.ranking.heap {
		if e.Count > 0 {
			fingerprint := murmur.Sum32([]byte(e.Item), topKFingerprintSeed)
			heap[i] = redisRanked{Fingerprint: fingerprint, Length: uint32(len(e.Item)), Count: uint32(e.Count)}
		}
	}
	w.Bytes(appendPacked(nil, heap))
	for _, e := range t.ranking.heap {
		w.Bytes([]byte(e.Item + "\x00"))
	}
}

// ReadRedisTopK reverses TopK.WriteRedis.
func ReadRedisTopK(r keyspace.ItemReader) (Sketch, error) {
	var s sectionReader
	k, width, depth, decay, buckets := r.Unsigned(), r.Unsigned(), r.Unsigned(), r.Double(), r.Bytes()
	if width*depth*bucketBytes != uint64(len(buckets)) {
		return nil, ErrInvalid
	}
	if k > MaxK || depth > MaxDepth || !s.add(buckets) {
		return nil, errRedisLimit
	}
	heap, err := readRedisHeap(r, k)
	if err != nil {
		return nil, err
	}
	var section []byte
	for part := range (&ranking{heap: heap}).Parts() {
		section = append(section, part...)
	}
	if !s.add(section) {
		return nil, errRedisLimit
	}
	return OpenTopK([]uint64{k, width, depth, math.Float64bits(decay), 0, redisMark}, s.sections)
}

func readRedisHeap(r keyspace.ItemReader, k uint64) ([]Ranked, error) {
	stored, heap, ordered := make([]redisRanked, k), make([]Ranked, k), true
	if !parsePacked(r.Bytes(), stored) {
		return nil, ErrInvalid
	}
	for i, e := range stored {
		switch item, terminated := bytes.CutSuffix(r.Bytes(), []byte{0}); {
		case !terminated:
			return nil, ErrInvalid
		case e.Count == 0:
		case uint32(len(item)) != e.Length:
			return nil, rdb.Unconvertible("Redis has saved the Top-K item %.80q only up to a zero byte", item)
		default:
			heap[i] = Ranked{string(item), int64(e.Count)}
		}
		ordered = ordered && heap[i].Count >= heap[(i-1)/2].Count
	}
	if !ordered { // Redis lowers counts without restoring the order of the heap.
		slices.SortStableFunc(heap, func(a, b Ranked) int { return cmp.Compare(a.Count, b.Count) })
	}
	return heap, nil
}

// Supplement returns the state of the random generator, which Redis does not store.
func (t *TopK) Supplement() []byte { return binary.LittleEndian.AppendUint64(nil, t.random.state) }

// Amend reverses Supplement.
func (t *TopK) Amend(supplement []byte) error {
	if !parsePacked(supplement, &t.random.state) {
		return ErrInvalid
	}
	return nil
}
