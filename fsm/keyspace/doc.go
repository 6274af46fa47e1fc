// Package keyspace implements the stored data types and their data structures. Its API takes and
// returns Go values. It is independent of RESP, Raft and the clock; the current time is always an
// argument.
//
// A [Keyspace] holds the data of one shard: its numbered databases and an index of expiry times.
// Each [DB] has a dictionary per hash slot, whose entries ([Entry]) combine a key, its expiry and a
// [Value]. Values include strings and the collections [List], [Set], [ZSet], [Hash] and [Stream].
// Small collections use Redis's compact encodings until they exceed the [Limits]. The hidden
// database [Aside] stores the server's own metadata in the slots of the keys that it describes.
//
// # Other types
//
// Any other type is defined outside this package. It implements [Object], and its command family
// registers an [ObjectType]. All such values have the kind [KindObject], so code that switches over
// kinds needs one case for all of them, and must use [Value.TypeName] to name a value's type. The
// keyspace never looks inside an object: it counts MemUsage, and calls Clone to preserve the content
// for a snapshot or a savepoint. Package test/types checks every registered type.
//
// # Determinism
//
// Replicas must agree on iteration order and memory use, because both affect the results of
// commands. The order of a [Dense] dictionary therefore depends only on the operations applied to
// it, never on its hash function. Memory estimates depend only on content and encoding, and the
// Limits are part of the replicated state.
//
// # Making changes
//
// Readers may run concurrently with each other, but a writer needs exclusive access. Call
// [Keyspace.Modify] before changing a value in place, so that a running snapshot can preserve the
// old content. Call [Keyspace.Settle] after a change, to update the memory accounting. A
// [Savepoint] allows changes to be undone.
//
// Keys and small values are stored outside the Go heap, to shorten garbage collection. Returned
// pointers and slices are valid only until the next change; copy anything that you keep. The
// exception is a pinned string (see [Value.Pinnable]), which is copied before it is changed.
package keyspace
