package scratch

import (
	"math/bits"
	"sync"
	"unsafe"
)

// Buffers larger than minPooled and up to MaxPooled bytes are reused. There are four sizes for each
// power of two, so a buffer is at most a quarter larger than requested. The garbage collector frees
// the buffers that remain unused.
const (
	minPooled = 1 << minBits
	MaxPooled = 1 << maxBits

	minBits, maxBits = 15, 22
)

// pools hold pointers to the first bytes of buffers, because storing a slice would allocate.
var pools [4 * (maxBits - minBits)]sync.Pool

// Get is like Bytes, but reuses a buffer from Put if there is one of a suitable size.
func Get(n int) []byte {
	pool, size := poolFor(n)
	if pool == nil {
		return Bytes(n)
	}
	if first, ok := pool.Get().(*byte); ok {
		return unsafe.Slice(first, size)[:0]
	}
	return Bytes(size)[:0:size]
}

// Put offers b for reuse. Nothing may use b afterwards. Put ignores a buffer whose capacity is not
// one of the pooled sizes.
func Put(b []byte) {
	if pool, size := poolFor(cap(b)); pool != nil && size == cap(b) {
		pool.Put(unsafe.SliceData(b))
	}
}

// poolFor returns the pool for n bytes and the size of its buffers, or nil if there is none.
func poolFor(n int) (pool *sync.Pool, size int) {
	if n <= minPooled || n > MaxPooled {
		return nil, 0
	}
	power := bits.Len(uint(n-1)) - 1
	quarters := (n - 1) >> (power - 2) // 4 to 7
	return &pools[4*(power-minBits)+quarters-4], (quarters + 1) << (power - 2)
}
