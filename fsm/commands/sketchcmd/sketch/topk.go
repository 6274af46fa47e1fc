package sketch

import (
	"math"

	"github.com/quorate/quorate/fsm/commands/sketchcmd/paged"
)

// This file implements the value of the TOPK.* commands, which tracks the most frequent items
// without counting all of them. Items compete for the buckets of a table: a collision may lower
// (decay) a bucket's count, and the new item takes the bucket when that reaches zero.
//
// Counts decay at random, and the generator's state is part of the value. Random numbers from the
// log entry would also keep replicas equal, but append-only files and other regions would then
// need every changed bucket instead of the command.

// MaxK limits the items that a Top-K sketch lists.
const MaxK = 100_000

const bucketBytes = 8 // A fingerprint and a count.

// TopKOptions are the parameters of a Top-K sketch.
type TopKOptions struct {
	K, Width, Depth int64
	Decay           float64 // A collision decrements a count of n with the probability Decay^n.
	RedisHash       bool    // See hash_redis.go.
}

// Bytes returns the size of a new sketch, or some number above MaxBytes if it is too large.
func (o TopKOptions) Bytes() int64 { return o.tableBytes() + o.K*rankedCost }

func (o TopKOptions) tableBytes() int64 { return min(o.Width, MaxBytes) * o.Depth * bucketBytes }

// TopK finds the most frequent items with the HeavyKeeper algorithm (Gong et al., 2018).
type TopK struct {
	TopKOptions
	buckets *paged.Array
	random  generator
	ranking *ranking
}

// NewTopK returns an empty sketch. o.Bytes must not exceed MaxBytes.
func NewTopK(o TopKOptions) *TopK {
	return &TopK{o, paged.New(o.tableBytes()), generator{step: goldenStep}, newRanking(o.K)}
}

// Cost returns the steps of a lookup.
func (t *TopK) Cost() int64 { return t.Depth * randomAccessCost(t.tableBytes()) }

// Contains reports whether the item is listed.
func (t *TopK) Contains(item []byte) bool {
	_, ok := t.ranking.index[string(item)]
	return ok
}

// List returns the listed items, most frequent first.
func (t *TopK) List() []Ranked { return t.ranking.sorted() }

// Count estimates an item's count. It is a lower bound, unless 32-bit fingerprints collide.
func (t *TopK) Count(item []byte) (count int64) {
	h := hashRows(item, t.RedisHash)
	fingerprint := h.fingerprint()
	for row := range t.Depth {
		if i := h.cell(row, t.Width); t.buckets.Uint32(2*i) == fingerprint {
			count = max(count, int64(t.buckets.Uint32(2*i+1)))
		}
	}
	return count
}

// Fits reports whether the sketch stays within MaxBytes if it lists items of this total length.
func (t *TopK) Fits(bytes int64) bool { return t.buckets.Len()+t.ranking.Len()+bytes <= MaxBytes }

// AddCounted is like Add, but also returns how many random numbers it has drawn.
func (t *TopK) AddCounted(item []byte, n int64) (expelled Ranked, draws int64) {
	before := t.random.state
	expelled = t.Add(item, n)
	return expelled, int64((t.random.state - before) * goldenInverse)
}

// Add counts n occurrences of an item that Fits, in up to Cost + n*Depth steps. It returns the item
// that this expels from the list, whose count is zero if there is none.
func (t *TopK) Add(item []byte, n int64) (expelled Ranked) {
	h := hashRows(item, t.RedisHash)
	fingerprint, count := h.fingerprint(), int64(0)
	for row := range t.Depth {
		count = max(count, t.addToBucket(h.cell(row, t.Width), fingerprint, n))
	}
	if n == 0 || count == 0 || count < t.ranking.heap[0].Count {
		return Ranked{}
	}
	t.ranking = t.ranking.writable()
	return t.ranking.offer(item, count)
}

// addToBucket returns the item's count in bucket i, which is zero if another item keeps the bucket.
func (t *TopK) addToBucket(i int64, fingerprint uint32, n int64) int64 {
	count := int64(t.buckets.Uint32(2*i + 1))
	if t.buckets.Uint32(2*i) != fingerprint {
		if count, n = t.decay(count, n); n == 0 {
			t.buckets.SetUint32(2*i+1, uint32(count))
			return 0
		}
		t.buckets.SetUint32(2*i, fingerprint)
	}
	count = min(count+n, math.MaxUint32)
	t.buckets.SetUint32(2*i+1, uint32(count))
	return count
}

// decay applies n collisions to a count. If the count reaches zero, that collision and the later
// ones are left for the new item.
func (t *TopK) decay(count, n int64) (newCount, left int64) {
	if count == 0 {
		return 0, n
	}
	const draws = 1 << 53
	for threshold := float64(power(t.Decay, count) * draws); n > 0 && threshold >= 1; n-- {
		if float64(int64(t.random.next()%draws)) < threshold {
			if count--; count == 0 {
				return 0, n
			}
			threshold /= t.Decay
		}
	}
	return count, 0
}

func power(x float64, n int64) float64 {
	result := 1.0
	for ; n > 0; n, x = n/2, x*x {
		if n%2 == 1 {
			result *= x
		}
	}
	return result
}

// Clone implements Sketch.
func (t *TopK) Clone() Sketch {
	t.ranking.shared.Store(true)
	return &TopK{t.TopKOptions, t.buckets.Clone(), t.random, t.ranking}
}

// MemUsage implements Sketch.
func (t *TopK) MemUsage() int64 {
	return baseCost + paged.MemUsage(t.buckets.Len()) + t.ranking.memUsage()
}

// Image implements Sketch.
func (t *TopK) Image() Image {
	fields := []uint64{uint64(t.K), uint64(t.Width), uint64(t.Depth), math.Float64bits(t.Decay), t.random.state}
	return Image{marked(fields, t.RedisHash), []Section{t.buckets, t.ranking}}
}

// OpenTopK reverses TopK.Image.
func OpenTopK(fields []uint64, sections []*paged.Array) (Sketch, error) {
	r, t := fieldReader{rest: fields}, &TopK{}
	t.K, t.Width, t.Depth = r.integer(1, MaxK), r.integer(1, MaxBytes), r.integer(1, MaxDepth)
	t.Decay, t.random = r.float(math.SmallestNonzeroFloat64, 1), generator{r.bits(), goldenStep}
	t.RedisHash = r.mark()
	if !r.valid() || len(sections) != 2 || sections[0].Len() != t.tableBytes() {
		return nil, ErrInvalid
	}
	if t.buckets, t.ranking = sections[0], openRanking(t.K, sections[1]); t.ranking == nil {
		return nil, ErrInvalid
	}
	return t, nil
}
