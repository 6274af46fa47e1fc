// Package keyspace implements the stored data types and their data structures. Its API takes and
// returns Go values. It knows nothing of RESP, of Raft, of connections or of the clock; "now" is an
// argument wherever it matters.
//
// Everything here belongs to the apply goroutine of one group. Readers may run
// beside each other, never beside a writer.
package keyspace
