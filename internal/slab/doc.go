// Package slab allocates small blocks of memory outside the Go heap.
//
// The garbage collector visits every object on the heap. Ten million keys and their values are
// twenty million objects, and visiting them takes processors away from clients for seconds. The
// collector neither sees the blocks of an [Arena] nor lets garbage grow in proportion to them. In
// return, the caller must free what it allocates.
//
// Package keyspace stores keys, strings, and the listpacks of small hashes and sorted sets here.
// Larger collections contain Go pointers and stay on the heap; moving them would mean rewriting
// them. Combining each key and value into one heap object would only halve the number of objects.
//
// All blocks are in one address range that is reserved in advance. It is divided into slabs of 64
// KiB, each of which holds blocks of one size.
package slab
