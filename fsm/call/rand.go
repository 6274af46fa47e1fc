package call

import (
	"math/bits"
	"slices"
)

// Rand draws numbers from the seed of an entry: the same on every replica.
// The generator is splitmix64. It is for choosing elements, not for secrets.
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

// Sample calls visit with k different numbers from [0, n), 0 <= k <= n. Every
// choice of k numbers is equally likely, not every order of them. It draws k
// times (Robert Floyd's algorithm) and takes memory for k numbers or n bits,
// whichever is less.
func (r *Rand) Sample(n, k int, visit func(i int)) {
	has, add := newIndexSet(n, k)
	for i := n - k; i < n; i++ {
		pick := r.IntN(i + 1)
		if has(pick) {
			pick = i // i itself can't have been drawn before
		}
		add(pick)
		visit(pick)
	}
}

// mapBits is about what a number in a map takes, in bits.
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

// ReplyRepeated replies an array of count draws with repetition, count > 0: one writes
// a draw, which adds each elements to the array.
//
// A count with repetition is the one place where a few bytes from a client ask
// for a reply of any size. Redis begins to write it and runs out of memory; here
// a reply of more than proto-max-bulk-len bytes (512 MiB by default), which no
// single value may exceed either, is refused with an error and nothing else.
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
			c.Buf = slices.Clone(c.Buf[:mark]) // lets go of the rest
			c.Error(ErrReplyLimit)
			return
		}
	}
}
