//go:build race

package vector

// offHeap would store large segments of vectors in memory mappings. It is false because the race
// detector only checks memory on the Go heap.
const offHeap = false
