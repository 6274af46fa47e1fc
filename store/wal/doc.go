// Package wal implements a node's write-ahead log, which is append-only, checksummed and segmented.
//
// All Raft groups of a node share one [WAL], so one sync serves every waiting group. Each group
// sees its part as a [Log], which implements raft.LogStore. Term and vote are stored elsewhere.
// With a log per group, as in raft-boltdb or raft-wal, each group needs its own syncs;
// test/bench/logstores compares the designs.
//
// # Format
//
// The directory holds segments named <sequence>.log after their first batch, and a few spare files
// for future segments. A new segment is filled with zeros, so that later syncs need not update file
// metadata, and gets its name only when it is complete and synced. All numbers are little-endian.
// The first sector is a header:
//
//	"QLOG2\r\n\x00"   8 bytes
//	salt              8 bytes, random, renewed whenever the file is reused
//	size              8 bytes, of the file
//	CRC-32C           4 bytes, of the fields above
//
// Batches follow, each holding what one sync made durable. A batch starts at a multiple of 512
// bytes, so a synced sector is never rewritten. It is written with direct I/O where possible.
//
//	salt              8 bytes, that of the segment
//	sequence          8 bytes, counted from 1
//	durable           8 bytes, the newest sequence that was synced before
//	length            8 bytes, of the records
//	CRC-32C           4 bytes, of the fields above and the records
//	records           see record.go
//
// The salt keeps old batches in a reused segment, and values crafted by clients, from being
// mistaken for valid batches. A single salt for the whole log would leave old batches valid.
//
// # Crashes and damage
//
// The log assumes that the device writes a 512-byte sector atomically, and that synced data is
// durable. crash_test.go simulates a power failure at every step under these assumptions. A disk
// with larger sectors may also lose adjacent data, which is detected as damage.
//
// An invalid batch is discarded as a torn write, unless a later batch, another segment or the file
// "synced" proves that it was synced. In that case [Open] fails with a [DamageError] that names the
// file and offset. [Repair] truncates the log there, after which groups may lack entries that they
// acknowledged. A read error is never treated as the end of the log, and recovered batches are made
// durable before they are used.
//
// Each later read verifies its entry again; see damage.go.
//
// After a failed write or sync, the log is unusable and the process must exit. The segment is not
// used again until it has been read back from disk.
//
// # Compaction
//
// An in-memory index holds the position of every entry. Segments are deleted, oldest first, when
// none of their entries is needed. If only an idle group's entries keep an old segment alive, they
// are copied to the end of the log. More entries are copied when disk space is low.
package wal
