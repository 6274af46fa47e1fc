package sketch

import (
	"math"
	"slices"

	"github.com/quorate/quorate/fsm/commands/sketchcmd/paged"
)

// MaxBloomLayers limits the sub-filters of a Bloom filter.
const MaxBloomLayers = 1024

const bloomLayerCost = 32

// Bloom is a scalable Bloom filter (Almeida et al., 2007): when a layer is full, it adds another.
type Bloom struct {
	BloomOptions
	layers []BloomLayer
	bytes  int64 // The sum over all layers.
	hashes int64 // Likewise.
}

// A BloomLayer is a Bloom filter of fixed size.
type BloomLayer struct {
	Capacity, Hashes, Items int64
	Bits                    *paged.Array
}

// NewBloom returns an empty filter. o.Bytes must not exceed MaxBytes.
func NewBloom(o BloomOptions) *Bloom {
	b := &Bloom{BloomOptions: o.normalized()}
	bytes, hashes := b.layerSize(o.Capacity, 0)
	b.push(BloomLayer{Capacity: o.Capacity, Hashes: hashes, Bits: paged.New(bytes)})
	return b
}

func (b *Bloom) push(l BloomLayer) {
	b.layers = append(b.layers, l)
	b.bytes += l.Bits.Len()
	b.hashes += l.Hashes
}

// Layers returns the sub-filters, oldest first. They are read-only.
func (b *Bloom) Layers() []BloomLayer { return b.layers }

// Totals returns the sums over all layers.
func (b *Bloom) Totals() (capacity, items, bytes int64) {
	for _, l := range b.layers {
		capacity, items = capacity+l.Capacity, items+l.Items
	}
	return capacity, items, b.bytes
}

// Cost returns the maximum number of bits that a lookup reads.
func (b *Bloom) Cost() int64 { return b.hashes }

// Contains reports whether the item may have been added.
func (b *Bloom) Contains(item []byte) bool { return b.contains(b.hash(item)) }

func (b *Bloom) contains(h bloomHash) bool {
	for i := len(b.layers) - 1; i >= 0; i-- {
		if b.layers[i].contains(h.layer(i)) {
			return true
		}
	}
	return false
}

func (l *BloomLayer) contains(h bloomHash) bool {
	for range l.Hashes {
		if bit := h.position(8 * l.Bits.Len()); l.Bits.View(bit >> 3)[0]&(1<<(bit&7)) == 0 {
			return false
		}
	}
	return true
}

// Add inserts an item, unless the filter seems to contain it. It reports whether it did.
func (b *Bloom) Add(item []byte, budget Budget) (bool, error) {
	h := b.hash(item)
	if b.contains(h) {
		return false, nil
	}
	if err := b.growIfFull(budget); err != nil {
		return false, err
	}
	last := len(b.layers) - 1
	l, positions := &b.layers[last], h.layer(last)
	for range l.Hashes {
		bit := positions.position(8 * l.Bits.Len())
		l.Bits.Edit(bit >> 3)[0] |= 1 << (bit & 7)
	}
	l.Items++
	return true, nil
}

func (b *Bloom) growIfFull(budget Budget) error {
	last := &b.layers[len(b.layers)-1]
	switch {
	case last.Items < last.Capacity:
		return nil
	case b.Expansion == 0:
		return ErrFull
	case len(b.layers) == MaxBloomLayers:
		return ErrLayers
	}
	capacity := last.Capacity * b.Expansion
	bytes, hashes := b.layerSize(capacity, len(b.layers))
	if b.bytes+bytes > MaxBytes {
		return ErrTooLarge
	}
	if err := budget.Reserve(bytes); err != nil {
		return err
	}
	b.push(BloomLayer{Capacity: capacity, Hashes: hashes, Bits: paged.New(bytes)})
	return nil
}

// Clone implements Sketch.
func (b *Bloom) Clone() Sketch {
	clone := *b
	clone.layers = slices.Clone(b.layers)
	for i, l := range b.layers {
		clone.layers[i].Bits = l.Bits.Clone()
	}
	return &clone
}

// MemUsage implements Sketch.
func (b *Bloom) MemUsage() int64 {
	return baseCost + paged.MemUsage(b.bytes) + int64(len(b.layers)-1)*(bloomLayerCost+paged.MemUsage(0))
}

// Image implements Sketch.
func (b *Bloom) Image() Image {
	m := Image{Fields: []uint64{math.Float64bits(b.ErrorRate), uint64(b.Expansion)}}
	for _, l := range b.layers {
		m.Fields = append(m.Fields, uint64(l.Capacity), uint64(l.Hashes), uint64(l.Items))
		m.Sections = append(m.Sections, l.Bits)
	}
	m.Fields = marked(m.Fields, b.RedisHash)
	return m
}

// OpenBloom reverses Bloom.Image.
func OpenBloom(fields []uint64, sections []*paged.Array) (Sketch, error) {
	r, b := fieldReader{rest: fields}, &Bloom{}
	mostHashes, highestRate := int64(maxHashes), 1.0
	if b.RedisHash = r.mark(); b.RedisHash {
		mostHashes, highestRate = maxRedisHashes, math.Nextafter(2, 0) // The first layer gets half.
	}
	b.ErrorRate, b.Expansion = r.float(0, highestRate), r.integer(0, MaxExpansion)
	for _, bits := range sections {
		capacity := r.integer(1, 8*bits.Len())
		b.push(BloomLayer{Capacity: capacity, Hashes: r.integer(1, mostHashes), Items: r.integer(0, capacity), Bits: bits})
	}
	if !r.valid() || len(sections) == 0 || len(sections) > MaxBloomLayers {
		return nil, ErrInvalid
	}
	b.Capacity = b.layers[0].Capacity
	return b, nil
}
