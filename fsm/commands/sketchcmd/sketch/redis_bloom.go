package sketch

import (
	"cmp"
	"encoding/binary"
	"math"

	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/rdb"
)

// This file converts Bloom filters to and from Redis's two layouts, so that they can move between
// the servers: the value in RDB data, and the header chunk of BF.SCANDUMP. Reading yields the parts
// of an Image, Quorate's stored form, which OpenBloom validates: numeric fields, and one section of
// bits for each sub-filter, or layer.

// The flags of a filter of Redis 8, and the expansion that it stores for one that does not scale.
const (
	redisScaling, redisNonScaling = 5, 13
	redisUnusedExpansion          = 2
)

// redisBloom is the start of the first chunk of BF.SCANDUMP. A redisBloomLayer follows for each
// layer.
type redisBloom struct {
	Items                    uint64
	Layers, Flags, Expansion uint32
}

type redisBloomLayer struct {
	Bytes, Bits, Items uint64
	Rate, BitsPerItem  float64
	Hashes             uint32
	Capacity           uint64
	Zero               uint8
}

var errRedisBloom = rdb.Unconvertible("the Bloom filter has parameters that Redis 8 does not create")

func (b *Bloom) describe() (redisBloom, []redisBloomLayer) {
	h := redisBloom{0, uint32(len(b.layers)), redisScaling, uint32(cmp.Or(b.Expansion, redisUnusedExpansion))}
	if b.Expansion == 0 {
		h.Flags = redisNonScaling
	}
	layers := make([]redisBloomLayer, len(b.layers))
	for i, l := range b.layers {
		bytes, rate := uint64(l.Bits.Len()), b.LayerRate(i)
		layers[i] = redisBloomLayer{
			bytes, 8 * bytes, uint64(l.Items), rate, redisBitsPerItem(rate), uint32(l.Hashes), uint64(l.Capacity), 0,
		}
		h.Items += uint64(l.Items)
	}
	return h, layers
}

// image reverses describe.
func (h redisBloom) image(layers []redisBloomLayer) (fields, sizes []uint64, err error) {
	switch {
	case len(layers) == 0 || uint32(len(layers)) != h.Layers:
		return nil, nil, ErrInvalid
	case h.Layers > MaxBloomLayers || h.Expansion > MaxExpansion:
		return nil, nil, errRedisLimit
	case h.Flags == redisScaling && h.Expansion > 0:
		fields = []uint64{math.Float64bits(2 * layers[0].Rate), uint64(h.Expansion)}
	case h.Flags == redisNonScaling:
		fields = []uint64{math.Float64bits(layers[0].Rate), 0}
	default:
		return nil, nil, errRedisBloom
	}
	for _, l := range layers {
		switch {
		case l.Bits == 0 || (l.Bits+7)/8 > l.Bytes:
			return nil, nil, ErrInvalid
		case l.Bits != 8*l.Bytes || l.Zero != 0 || l.Capacity > l.Bits:
			return nil, nil, errRedisBloom
		}
		fields, sizes = append(fields, l.Capacity, uint64(l.Hashes), l.Items), append(sizes, l.Bytes)
	}
	return marked(fields, true), sizes, nil
}

// RedisHeader returns the first chunk of Redis's BF.SCANDUMP.
func (b *Bloom) RedisHeader() []byte {
	h, layers := b.describe()
	return appendPacked(appendPacked(nil, h), layers)
}

// ParseRedisBloomHeader returns the fields and the section sizes that a RedisHeader describes.
func ParseRedisBloomHeader(b []byte) (fields, sizes []uint64, err error) {
	var h redisBloom
	n := min(binary.Size(h), len(b))
	layers := make([]redisBloomLayer, min((len(b)-n)/binary.Size(redisBloomLayer{}), 2*MaxBloomLayers))
	if !parsePacked(b[:n], &h) || !parsePacked(b[n:], layers) {
		return nil, nil, ErrInvalid
	}
	return h.image(layers)
}

// WriteRedis implements RedisWriter.
func (b *Bloom) WriteRedis(w keyspace.ItemWriter) {
	h, layers := b.describe()
	w.Unsigned(h.Items, uint64(h.Layers), uint64(h.Flags), uint64(h.Expansion))
	for i, l := range layers {
		w.Unsigned(l.Capacity)
		w.Double(l.Rate)
		w.Unsigned(uint64(l.Hashes))
		w.Double(l.BitsPerItem)
		w.Unsigned(l.Bits, 0)
		w.Parts(int64(l.Bytes), b.layers[i].Bits.Parts())
		w.Unsigned(l.Items)
	}
}

// ReadRedisBloom reverses Bloom.WriteRedis.
func ReadRedisBloom(r keyspace.ItemReader) (Sketch, error) {
	small := func() uint32 { return uint32(min(r.Unsigned(), math.MaxUint32)) }
	h := redisBloom{r.Unsigned(), small(), small(), small()}
	var layers []redisBloomLayer
	var s sectionReader
	for uint32(len(layers)) < h.Layers && r.OK() {
		l := redisBloomLayer{
			Capacity: r.Unsigned(), Rate: r.Double(), Hashes: small(), BitsPerItem: r.Double(),
			Bits: r.Unsigned(), Zero: uint8(min(small(), 1)),
		}
		bits := r.Bytes()
		if !s.add(bits) || len(layers) == MaxBloomLayers {
			return nil, errRedisLimit
		}
		l.Bytes, l.Items = uint64(len(bits)), r.Unsigned()
		layers = append(layers, l)
	}
	fields, _, err := h.image(layers)
	if err != nil {
		return nil, err
	}
	return OpenBloom(fields, s.sections)
}
