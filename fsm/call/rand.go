package call

import (
	"math/bits"
	"slices"
)

// Rand generates random numbers from the seed of a log entry, so they are the same on all replicas.
// It uses splitmix64, which is suitable for choosing elements but not for secrets.
type Rand struct{ state uint64 }

// NewRand returns a generator that starts at seed.
func NewRand(seed uint64) *Rand { return &Rand{seed} }

// Fork returns a generator that is derived from r and salt, without consuming a number of r.
func (r *Rand) Fork(salt uint64) Rand { return Rand{r.state ^ salt} }

// Uint64 returns 64 random bits.
func (r *Rand) Uint64() uint64 {
	r.state += 0x9e3779b97f4a7c15
	z := r.state
	z = (z ^ z>>30) * 0xbf58476d1ce4e5b9
	z = (z ^ z>>27) * 0x94d049bb133111eb
	return z ^ z>>31
}

// IntN returns a number in [0, n), n > 0. The bias of a 64-bit multiplication
// is below one in 2^31 for every n that is a count of elements.
func (r *Rand) IntN(n int) int {
	hi, _ := bits.Mul64(r.Uint64(), uint64(n))
	return int(hi)
}

// Sample calls visit with k distinct numbers from [0, n), where 0 <= k <= n. All subsets are
// equally likely, but not all orders. It uses Robert Floyd's algorithm, which consumes k random
// numbers, and needs memory for k numbers or n bits, whichever is less.
func (r *Rand) Sample(n, k int, visit func(i int)) {
	has, add := newIndexSet(n, k)
	for i := n - k; i < n; i++ {
		pick := r.IntN(i + 1)
		if has(pick) {
			pick = i // i cannot have been chosen yet.
		}
		add(pick)
		visit(pick)
	}
}

// mapBits is the approximate size in bits of one map entry.
const mapBits = 256

// newIndexSet returns an empty set for k numbers below n.
func newIndexSet(n, k int) (has func(i int) bool, add func(i int)) {
	if k < n/mapBits {
		m := make(map[int]struct{}, k)
		return func(i int) bool { _, ok := m[i]; return ok }, func(i int) { m[i] = struct{}{} }
	}
	bits := make([]uint64, (n+63)/64)
	return func(i int) bool { return bits[i/64]>>(i%64)&1 != 0 }, func(i int) { bits[i/64] |= 1 << (i % 64) }
}

// EmptyBulk is the size in bytes of the shortest bulk string in a reply.
const EmptyBulk = len("$0\r\n\r\n")

// ReplyRepeated replies with an array of count random picks that may repeat. count must be
// positive. Each call of draw writes one pick, which consists of perDraw array elements.
//
// Such a count lets a tiny request ask for a reply of any size. Redis starts to write the reply and
// runs out of memory. ReplyRepeated instead writes only an error if the reply would exceed
// proto-max-bulk-len (512 MiB by default), which is also the limit for a single value.
func (c *ReadCall) ReplyRepeated(count int64, perDraw int, draw func()) {
	limit := c.Limits().ProtoMaxBulkLen
	if count > int64(limit/(perDraw*EmptyBulk)) {
		c.Error(ErrReplyLimit)
		return
	}
	mark := c.Mark()
	c.Array(int(count) * perDraw)
	for range count {
		draw()
		if len(c.Buf)-mark > limit {
			c.Buf = slices.Clone(c.Buf[:mark]) // Release the large buffer.
			c.Error(ErrReplyLimit)
			return
		}
	}
}
