// Package keep continuously writes a server's log archive. A [Keeper] archives the entries of the
// shards that this node leads, a few seconds after they commit. It also writes base snapshots,
// deletes expired files, and regularly checks that the newest restore point is intact. Package
// archive defines the format.
//
// Writes never wait for the archive. The Keeper polls each shard's position and reads entries from
// its Raft log, where they remain while the backup location is unavailable. If the log is compacted
// before they are uploaded, the archive has a gap in time and continues after a new base.
//
// # File sizes
//
// Backup locations have no common way to append, so the current log file is uploaded in full every
// two seconds, under the same name. This sends some bytes repeatedly. A new file for each upload
// would instead produce 43,200 files per shard and day, and a restore would have to request each
// one. The Keeper starts a new file when the current one nears 8 MiB, when its uploads add up to 16
// MiB, or when uploading it becomes slow. That gives about a hundred files a day under light load,
// and a thousand at 10 KB/s.
//
// # Failover
//
// File names include the node and term, so a replaced primary cannot overwrite its successor's
// files. A new primary lists the archive once, and relies on it to contain everything before the
// first entry of the newest file. It reads that file and continues after it. If the file is
// encrypted, it starts again at the file's first entry.
package keep
