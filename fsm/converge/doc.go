// Package converge stores and merges the CRDT metadata of active-active keys: the timestamps of
// their elements (see package cells), and the values that are hidden from clients.
//
// Commands work on the ordinary keyspace, and leave a mutation record ([Deed]) that names what they
// changed. At the end of a log entry, [Slot.Write] gives those elements a timestamp and encodes a
// delta for the other regions. [Slot.Copy] encodes a whole slot for a region that has missed
// deltas.
//
// [Slot.Take] merges either form with the local state, and applies the difference as ordinary
// commands through the [Host]. Redis replicas, WATCH, keyspace notifications and blocked clients
// therefore observe a merge like any other write.
//
// A timestamp names the incarnation of the region that made the write. An incarnation lasts until
// its region is restored or removed, and a successor then cleans up after it.
//
// The metadata consists of a header for each key ("head" in the code), and a record ("mark") for
// each element that differs from it. Both are stored in ordinary hashes and lists, in the key's
// slot of the hidden metadata database. Snapshots, slot migration and memory accounting thus need
// no special handling. Storing timestamps beside the values would take less memory, but would
// affect every encoding of every type, even in databases without regions.
//
// # Objects
//
// A [keyspace.Object] is a single element whose value is its DUMP payload. The latest write wins as
// a whole, also against an object of another type, and a merge applies it with RESTORE. A write
// therefore sends the whole object, unless its command can be repeated as a [Patch]. That suits types
// without ObjectType.Merges, which only a key's primary region may write. A region that does not know
// a type, or has not reached its feature level, rejects the delta. The slot then lags until the
// region is upgraded.
//
// # Invariants
//
//   - Between log entries, the keyspace holds the visible value of each CRDT: that of the most
//     recently written type, unless the longest deadline has passed.
//   - A visible element without a record has the timestamps in its key's header. A key without a
//     header predates active-active replication, and has the timestamp Slot.Origin.
//   - Only the incarnation that set the longest deadline, or its successor, deletes an expired key
//     or hash field. Until then, the value is hidden in the metadata.
package converge
