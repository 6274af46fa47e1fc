// Package wal implements a node's write-ahead log: one append-only, checksummed, segmented log that
// all groups share, so that one sync serves every waiting group. Each group sees it as a
// raft.LogStore of its own. Term and vote live elsewhere. With a log for each group, in raft-boltdb
// or raft-wal, each has syncs of its own; test/bench/logstores compares them.
//
// # On disk
//
// The directory holds segments, <sequence>.log, named after the first batch in
// them, and a few spare files that become the next segments. A segment is
// filled with zeros when it is made, so that a sync later needs no metadata, and
// has its name only when it is complete and synced. It begins with a sector:
//
//	"QLOG2\r\n\x00"   8 bytes
//	salt              8 bytes, random, another one each time the file is used
//	size              8 bytes, of the file
//	CRC-32C           4 bytes, of these
//
// and goes on with a run of batches; one batch is what one sync made durable. It
// begins at a multiple of 512 bytes, so that no synced sector is ever written
// again; it is written past the page cache where that is possible (direct_linux.go):
//
//	salt              8 bytes, the segment's
//	sequence          8 bytes, little endian as all numbers; counts from 1
//	durable           8 bytes, the newest sequence that was synced before
//	length            8 bytes, of the records
//	CRC-32C           4 bytes, of all this and the records
//	records           see record.go
//
// A segment that is used again holds old batches, and values hold what clients
// like; neither can have the salt. With one salt for the whole log old batches would stay valid.
//
// All this rests on two promises of the device: a sector of 512 bytes is written whole or not at all, and what
// it says is synced is. crash_test.go has the power fail at every step under these rules. A disk with larger
// sectors may lose a neighbour of what it was writing, too: then the log is damaged, which is noticed.
//
// An invalid batch is the torn end of a crash and is forgotten, unless a valid one
// behind it, another segment or the file "synced" says that it was synced (synced.go): that is
// damage, and the log refuses to open, naming file and offset. Repair has it end there; then the
// groups may lack what they have acknowledged. What can't be read is no end
// either. What is found is on the disk before it counts. After a failed write or
// sync the log is dead and the process must end: the segment is not used again
// before it was read back from the disk.
//
// # In memory
//
// For each group the place of each entry. Segments are deleted oldest first
// when nothing in them is needed; entries of an idle group that alone keep an
// old segment are copied to the end, and more of them where the disk is short of room.
package wal
