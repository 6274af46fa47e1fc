package sketch

import (
	"math"
	"math/bits"
	"slices"

	"github.com/quorate/quorate/fsm/commands/sketchcmd/paged"
)

// Limits of a cuckoo filter.
const (
	MaxBucketSize = 255
	MaxIterations = 65535

	maxCuckooLayers = 32
)

// CuckooOptions are the parameters of a cuckoo filter.
type CuckooOptions struct {
	Buckets    int64 // Of the first layer. It is a power of two, and at least 2.
	BucketSize int64
	Iterations int64 // How many fingerprints an insertion may move.
	Expansion  int64 // The factor between layers, which is a power of two, or 0 for a single layer.
	RedisHash  bool  // See hash_redis.go.
}

// Bytes returns the size of a new filter.
func (o CuckooOptions) Bytes() int64 { return o.Buckets * o.BucketSize }

// PowerOfTwo rounds a positive n up to a power of two, and returns 0 for 0.
func PowerOfTwo(n int64) int64 { return 1 << bits.Len64(uint64(n-1)) }

// Cuckoo is a cuckoo filter (Fan et al., 2014). If an item does not fit, it adds another layer.
type Cuckoo struct {
	CuckooOptions
	layers         []cuckooLayer
	bytes          int64
	items, deleted int64
}

// NewCuckoo returns an empty filter. o.Bytes must not exceed MaxBytes.
func NewCuckoo(o CuckooOptions) *Cuckoo {
	f := &Cuckoo{CuckooOptions: o}
	f.push(paged.New(o.Bytes()))
	return f
}

func (f *Cuckoo) push(slots *paged.Array) {
	f.layers = append(f.layers, cuckooLayer{slots, f.BucketSize, uint64(slots.Len()/f.BucketSize - 1)})
	f.bytes += slots.Len()
}

// Layers returns the number of sub-filters.
func (f *Cuckoo) Layers() int64 { return int64(len(f.layers)) }

// Items returns the number of items that were added and not deleted.
func (f *Cuckoo) Items() int64 { return f.items }

// Deleted returns the number of successful deletions. With Redis's hash, a compaction resets it.
func (f *Cuckoo) Deleted() int64 { return f.deleted }

// Cost returns the number of slots that a lookup reads.
func (f *Cuckoo) Cost() int64 { return 2 * f.BucketSize * f.Layers() }

// Contains reports whether the item may be in the filter.
func (f *Cuckoo) Contains(item []byte) bool { return f.Count(item) > 0 }

// Count returns an upper bound on how many copies of the item the filter has.
func (f *Cuckoo) Count(item []byte) (n int64) {
	e := f.entryOf(item)
	for _, l := range f.layers {
		n += l.count(e)
	}
	return n
}

// Add inserts another copy of an item.
func (f *Cuckoo) Add(item []byte, budget Budget) error {
	if f.RedisHash && len(f.layers) == maxCuckooLayers {
		return ErrLayers // Redis refuses the item even if it fits.
	}
	e := f.entryOf(item)
	if !f.replace(e, emptySlot, e.fingerprint) && !f.layers[len(f.layers)-1].displace(e, f.Iterations, budget) {
		if err := f.grow(budget); err != nil {
			return err
		}
		f.replace(e, emptySlot, e.fingerprint)
	}
	f.items = increment(f.items)
	return nil
}

// Delete removes one copy of an item, and reports whether there was one.
func (f *Cuckoo) Delete(item []byte) bool {
	if e := f.entryOf(item); !f.replace(e, e.fingerprint, emptySlot) {
		return false
	}
	f.items, f.deleted = max(f.items-1, 0), increment(f.deleted)
	return true
}

// replace changes one slot in the buckets of e. It must try the largest layer first: a deletion may
// remove another item's fingerprint, and only in layers that are no larger do the two items also
// collide, so that the remaining copy serves the other item.
func (f *Cuckoo) replace(e cuckooEntry, from, to byte) bool {
	for _, l := range slices.Backward(f.layers) {
		if l.replace(e, from, to) || l.replace(e.alternate(), from, to) {
			return true
		}
	}
	return false
}

func (f *Cuckoo) nextBytes() int64 {
	if len(f.layers) == 0 {
		return f.Bytes()
	}
	return f.layers[len(f.layers)-1].slots.Len() * f.Expansion
}

func (f *Cuckoo) grow(budget Budget) error {
	bytes := f.nextBytes()
	switch {
	case f.Expansion == 0:
		return ErrFull
	case len(f.layers) == maxCuckooLayers:
		return ErrLayers
	case f.bytes+bytes > MaxBytes:
		return ErrTooLarge
	}
	if err := budget.Reserve(bytes); err != nil {
		return err
	}
	f.push(paged.New(bytes))
	return nil
}

// Clone implements Sketch.
func (f *Cuckoo) Clone() Sketch {
	clone := *f
	clone.layers = slices.Clone(f.layers)
	for i, l := range f.layers {
		clone.layers[i].slots = l.slots.Clone()
	}
	return &clone
}

// MemUsage implements Sketch.
func (f *Cuckoo) MemUsage() int64 {
	return baseCost + paged.MemUsage(f.bytes) + (f.Layers()-1)*paged.MemUsage(0)
}

// Image implements Sketch.
func (f *Cuckoo) Image() Image {
	m := Image{Fields: []uint64{
		uint64(f.Buckets), uint64(f.BucketSize), uint64(f.Iterations), uint64(f.Expansion),
		uint64(f.items), uint64(f.deleted),
	}}
	for _, l := range f.layers {
		m.Sections = append(m.Sections, l.slots)
	}
	m.Fields = marked(m.Fields, f.RedisHash)
	return m
}

// OpenCuckoo reverses Cuckoo.Image.
func OpenCuckoo(fields []uint64, sections []*paged.Array) (Sketch, error) {
	r, f := fieldReader{rest: fields}, &Cuckoo{}
	f.Buckets, f.BucketSize = r.integer(2, MaxBytes), r.integer(1, MaxBucketSize)
	f.Iterations, f.Expansion = r.integer(1, MaxIterations), r.integer(0, MaxExpansion)
	f.items, f.deleted = r.integer(0, math.MaxInt64), r.integer(0, math.MaxInt64)
	f.RedisHash = r.mark()
	if !r.valid() || len(sections) == 0 || len(sections) > maxCuckooLayers ||
		f.Buckets != PowerOfTwo(f.Buckets) || f.Expansion != PowerOfTwo(f.Expansion) {
		return nil, ErrInvalid
	}
	for _, slots := range sections {
		if slots.Len() == 0 || slots.Len() != f.nextBytes() {
			return nil, ErrInvalid
		}
		f.push(slots)
	}
	return f, nil
}
