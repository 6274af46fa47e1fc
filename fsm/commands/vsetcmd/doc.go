// Package vsetcmd implements the vector sets of Redis 8: VADD, VSIM and their family.
//
// This package has the commands, the quantization and the encoding. Package vectorset stores and
// searches the elements, and package filter evaluates FILTER expressions.
//
// The HNSW graph differs between replicas, so only a read whose reply goes straight to the client
// may consult it. In a script or a log entry, searches scan all elements.
package vsetcmd
