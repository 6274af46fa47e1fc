// Package jsondoc stores JSON values. A [Value] is immutable, and each change returns a new one.
//
// A scalar or a small container is its canonical text: no white space, no duplicate names, and one
// spelling for each string and number. A larger container is a persistent B-tree whose leaves are
// runs of that text. A change copies one leaf and the nodes above it, and shares the rest.
//
// A node for each value would avoid scanning text, but takes several times the memory. A binary
// encoding would be as compact, but the most frequent operations, which store or return a whole
// document, would have to convert it.
//
// The shape of a tree depends on its history, so it differs between replicas. No result of this
// package depends on that shape.
package jsondoc
