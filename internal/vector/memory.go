package vector

// This file allocates and frees segments, the blocks of memory in which an index stores its vectors
// and their graph links (store.go).
//
// Large segments are anonymous memory mappings. On the Go heap, the collector would let garbage
// grow in proportion to them. Package slab does not fit: its blocks are smaller than a typical
// vector. Huge pages are not requested, since faulting one in can stall Add for milliseconds.

import (
	"os"
	"sync/atomic"
	"unsafe"

	"golang.org/x/sys/unix"
)

// minMappingBytes keeps small indexes on the heap, where they need no whole pages.
const minMappingBytes = 32 << 10

var (
	pageBytes = os.Getpagesize()
	totalHeld atomic.Int64
)

// Held returns how many bytes all indexes of the process occupy outside the Go heap, including
// removed vectors whose pages have not been returned yet. It is safe for concurrent use.
func Held() int64 { return totalHeld.Load() }

// memory owns the mappings of one index. It does not refer to the index, so that it can be the
// argument of the index's cleanup.
type memory struct {
	mappings [][]byte
	held     atomic.Int64
}

// allocate returns n zero bytes, aligned to 8. It falls back to the heap if mapping fails.
func (m *memory) allocate(n int) (b []byte, mapped bool) {
	if offHeap && n >= minMappingBytes {
		b, err := unix.Mmap(-1, 0, n, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_ANON|unix.MAP_PRIVATE)
		if err == nil {
			m.mappings = append(m.mappings, b)
			return b, true
		}
	}
	words := make([]uint64, (n+7)/8)
	return unsafe.Slice((*byte)(unsafe.Pointer(&words[0])), n), false
}

// account records a change in the number of mapped bytes that are in use.
func (m *memory) account(bytes int) {
	m.held.Add(int64(bytes))
	totalHeld.Add(int64(bytes))
}

// release unmaps everything.
func (m *memory) release() {
	for _, b := range m.mappings {
		// Munmap holds a process-wide lock that Add also needs, so do the slow part first.
		discard(b)
		_ = unix.Munmap(b) // a failure only leaks addresses
	}
	m.mappings = nil
	totalHeld.Add(-m.held.Swap(0))
}

// discard returns mapped pages to the system, in batches that keep kernel locks short.
func discard(pages []byte) {
	for len(pages) > 0 {
		n := min(len(pages), 1<<20)
		_ = unix.Madvise(pages[:n], unix.MADV_DONTNEED) // on failure, the pages stay resident
		pages = pages[n:]
	}
}

// carve removes space for n values from the start of *b. T must not contain pointers.
func carve[T any](b *[]byte, n int) []T {
	if n == 0 {
		return nil
	}
	values := unsafe.Slice((*T)(unsafe.Pointer(&(*b)[0])), n)
	*b = (*b)[n*int(unsafe.Sizeof(values[0])):]
	return values
}
