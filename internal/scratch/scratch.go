// Package scratch allocates buffers without zeroing them, for callers that are about to overwrite
// the content. [Get] and [Put] also reuse large buffers.
package scratch

import (
	"strings"
	"unsafe"
)

// Bytes returns an empty slice with room for n bytes at least. What is in the room isn't defined: make and slices.Grow clear it first, which in lists
// that grow took longer than all the rest. Only the builders of strings get memory from the runtime that isn't cleared.
func Bytes(n int) []byte {
	if n <= 0 {
		return nil
	}
	var b strings.Builder
	b.Grow(n)
	b.WriteByte(0) // an empty string needn't say where it is
	return unsafe.Slice(unsafe.StringData(b.String()), b.Cap())[:0]
}
