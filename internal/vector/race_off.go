//go:build !race

package vector

// offHeap enables memory mappings for large segments.
const offHeap = true
