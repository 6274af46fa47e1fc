// Package archive defines the format of log archives, which store the logs of a server's shards in
// a backup location so that the data can be restored to any second. Package archive/keep writes
// archives, and archive/moment restores from them.
//
// An archive is a directory of files that are either written once or replaced as a whole:
//
//	archive.json                                  identifies the server (About); written first
//	base-g2-0000000000004711-ab12cd34-7.zst       snapshot of shard 2 after entry 4711
//	log-g2-0000000000004712-ab12cd34-7.zst        its entries from 4712 on, and restore points
//	label-log-g2-0000000000004712-ab12cd34-7.zst  checksum of a base or log file (Label)
//	checkpoint-ab12cd34                           how far a node's shards reach (Checkpoint)
//
// The last two parts of a name are the node that wrote the file and the term in which it was the
// shard's primary. A replaced primary may continue to write for a while, but never under the same
// name as its successor. Their files may overlap, which is harmless because a committed entry is
// the same in both. An encrypted file ends in ".age", and has a fingerprint of its recipients after
// the node. Base and log files start with a [Header].
//
// The archive stores Raft entries unchanged, because they determine a shard's state and every
// primary has them. The effects of commands, which an append-only file stores, would have to be
// collected while the commands run, and would be lost with the process.
//
// A restore point ("moment" in the code) records which entries were committed at a given time. The
// time inside an entry cannot serve this purpose, because it never decreases: after a primary whose
// clock was an hour ahead, all entries have the same time for an hour.
//
// # Overlapping files
//
// If the newest file is encrypted, a new primary writes its entries again, with restore points that
// it recorded as a follower. These may name fewer entries than were committed, but never more. Of
// all restore points up to a given time, the one with the highest index therefore applies,
// whichever file contains it.
//
// A server that has lost its last writes, as "appendfsync everysec" permits, reuses their indexes.
// The entries up to a restore point must therefore come from the file that contains that restore
// point, and only older entries from earlier files. If two files start at the same entry, the one
// with the higher term applies. A restore point that names a lost entry applies only until the next
// primary's first write or restore point with a reused index, even if that index is lower.
package archive
