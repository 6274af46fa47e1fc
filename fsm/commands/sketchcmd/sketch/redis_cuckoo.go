package sketch

import "github.com/quorate/quorate/fsm/keyspace"

// This file converts cuckoo filters to and from Redis's two layouts, so that they can move between
// the servers: the value in RDB data, and the header chunk of CF.SCANDUMP. Reading yields the parts
// of an Image, Quorate's stored form: numeric fields, and one section of bytes for each sub-filter,
// or layer. The field redisMark says that the filter uses Redis's hash function.

// redisCuckoo is the first chunk of CF.SCANDUMP.
type redisCuckoo struct {
	Items, Buckets, Deleted, Layers   uint64
	BucketSize, Iterations, Expansion uint16
}

// RedisHeader returns the first chunk of Redis's CF.SCANDUMP.
func (f *Cuckoo) RedisHeader() []byte {
	return appendPacked(nil, redisCuckoo{
		uint64(f.items), uint64(f.Buckets), uint64(f.deleted), uint64(f.Layers()),
		uint16(f.BucketSize), uint16(f.Iterations), uint16(f.Expansion),
	})
}

// ParseRedisCuckooHeader returns the fields and the section sizes that a RedisHeader describes.
func ParseRedisCuckooHeader(b []byte) (fields, sizes []uint64, err error) {
	var h redisCuckoo
	if !parsePacked(b, &h) || h.Layers == 0 {
		return nil, nil, ErrInvalid
	}
	for buckets := h.Buckets; uint64(len(sizes)) < h.Layers; buckets *= uint64(h.Expansion) {
		if buckets > MaxBytes || len(sizes) == maxCuckooLayers {
			return nil, nil, errRedisLimit
		}
		sizes = append(sizes, buckets*uint64(h.BucketSize))
	}
	return []uint64{
		h.Buckets, uint64(h.BucketSize), uint64(h.Iterations), uint64(h.Expansion), h.Items, h.Deleted, redisMark,
	}, sizes, nil
}

// WriteRedis implements RedisWriter.
func (f *Cuckoo) WriteRedis(w keyspace.ItemWriter) {
	w.Unsigned(uint64(f.Layers()), uint64(f.Buckets), uint64(f.items), uint64(f.deleted),
		uint64(f.BucketSize), uint64(f.Iterations), uint64(f.Expansion))
	for _, l := range f.layers {
		w.Unsigned(l.mask + 1)
		w.Parts(l.slots.Len(), l.slots.Parts())
	}
}

// ReadRedisCuckoo reverses Cuckoo.WriteRedis.
func ReadRedisCuckoo(r keyspace.ItemReader) (Sketch, error) {
	layers, buckets, items, deleted := r.Unsigned(), r.Unsigned(), r.Unsigned(), r.Unsigned()
	bucketSize, iterations, expansion := r.Unsigned(), r.Unsigned(), r.Unsigned()
	var s sectionReader
	for i := uint64(0); i < layers && r.OK(); i++ {
		switch n, slots := r.Unsigned(), r.Bytes(); {
		case n*bucketSize != uint64(len(slots)):
			return nil, ErrInvalid
		case i == maxCuckooLayers || n == 1 || bucketSize > MaxBucketSize || !s.add(slots):
			return nil, errRedisLimit
		}
	}
	return OpenCuckoo([]uint64{buckets, bucketSize, iterations, expansion, items, deleted, redisMark}, s.sections)
}
