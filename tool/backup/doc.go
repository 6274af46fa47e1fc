// Package backup takes and restores backups of a running server or cluster. It connects as an
// ordinary client. [Take] creates a backup, [Restore] loads a backup or other RDB files, and
// [Verify] checks one or compares it with a server. See docs/backup.md.
//
// A backup contains the state of each shard at one committed index. It is either a directory with a
// [Manifest] and an RDB file per shard, or a single RDB file with the manifest in a final auxiliary
// field. A backup location can hold series of backups and log archives, which [TakeInventory]
// lists.
//
// ACL users are saved only on request, in a separate file of the directory, because people pass RDB
// files on without expecting password hashes in them.
//
// # Taking a backup
//
// The client fetches each shard from its primary. If one node gathered all shards, it would need
// the disk space and bandwidth for all of them, and would have to handle failovers itself.
//
// The request is REPLCONF quorate-slot N followed by SYNC, which the server handles as for a Redis
// replica; a new command would appear in COMMAND and in the ACL categories. It names a slot so that
// ordinary redirection finds the primary, and the client continues until the files cover each slot
// exactly once. The primary writes the file to disk before sending it, because an open snapshot
// would hold memory for as long as the client reads.
//
// An interrupted backup starts over, because the earlier files would lack writes that were
// acknowledged since. An outage of the backup location for a few minutes does not interrupt it:
// only the current part is sent again.
//
// # Restoring
//
// A restore that replaces all data stages it at the server, which then switches atomically (staged.go). One
// that merges, or whose server or user cannot stage, sends RESTORE for each key (restore_commands.go).
package backup
