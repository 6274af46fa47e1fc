// Package moment restores a server's data to a point in time, from a log archive (see package
// archive).
//
// [Open] returns an [Archive], which finds the restore point ([Moment]) for a requested time
// ([Wish]). It then rebuilds the [State] of one shard at a time, by loading a base snapshot and
// replaying the entries that follow. An Archive can also list the writes of a period and check its
// own integrity. Checksums and completeness can be checked without the decryption key.
//
// # Transactions stay atomic
//
// Cross-shard transactions, slot migrations and FLUSHALL leave entries in several logs, some
// milliseconds apart. The index that a time gives for each shard may also be some milliseconds off.
// One shard's part could therefore include a message while another's lacks the entry that sent it.
// A [Link] records each such dependency, and the indexes (a [Cut]) are lowered until all
// dependencies hold. Every new kind of message between shards must be added to [Links].
//
// Operations that are unfinished at the cut are resolved as the shards would resolve them. A locked
// key gets the value of its pending write-back, or keeps its old value if the transaction has not
// run. A sealed slot that has no new owner yet is read from its previous owner.
package moment
