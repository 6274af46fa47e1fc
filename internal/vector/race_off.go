//go:build !race

package vector

// offHeap stores large segments of vectors in memory mappings, outside the Go heap. It is false
// only with the race detector, which cannot check such memory.
const offHeap = true
