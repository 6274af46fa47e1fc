// Package scratch allocates buffers without zeroing them, for callers that are about to overwrite
// the content. [Get] and [Put] also reuse large buffers.
package scratch

import (
	"strings"
	"sync/atomic"
	"unsafe"
)

// Bytes returns an empty slice with a capacity of at least n, whose memory is not zeroed. make and
// slices.Grow zero it, which dominates the cost of growing a list. strings.Builder is used because
// it gets uninitialized memory from the runtime.
func Bytes(n int) []byte {
	if n <= 0 {
		return nil
	}
	var b strings.Builder
	b.Grow(n)
	b.WriteByte(0) // The data pointer of an empty string is unspecified.
	return unsafe.Slice(unsafe.StringData(b.String()), b.Cap())[:0]
}

// Scarce is set while the process is close to its memory limit.
var Scarce atomic.Bool

// MayShrink reports whether a buffer on the heap should be replaced with a smaller one. A small buffer shares
// its pages with others, so that takes more memory at first.
func MayShrink(b []byte) bool {
	const ownPages = 32 << 10
	return cap(b) > ownPages || !Scarce.Load()
}
