// Package partialsort sorts part of a slice in the same way as Redis. It serves SORT with BY and
// LIMIT, and geospatial searches with COUNT.
//
// The algorithm is the quicksort of Bentley and McIlroy ("Engineering a Sort Function", Software:
// Practice and Experience 23, 1993), except that it skips partitions outside the requested range.
// The standard library's sort would order equal elements differently, and clients can see that
// order. The choice of pivots and the sequence of swaps therefore follow the paper.
//
// If partitioning goes too deep, the sort falls back to another algorithm, so an input crafted
// against the choice of pivots cannot make it slow.
package partialsort
