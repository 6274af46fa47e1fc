//go:build race

package vector

// offHeap is false because the race detector only checks memory on the Go heap.
const offHeap = false
