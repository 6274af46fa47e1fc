// Package backup takes and restores backups of a running server or cluster. It also restores other
// RDB files, and compares a backup with a server. It connects as a client.
//
// A backup has for each group of hash slots its state at one committed index. It is a
// directory with one RDB file a group and a manifest, or one RDB file of all groups with
// the manifest in an auxiliary field at its end. The users of ACL can be in a directory. See docs/backup.md.
//
// Each group is fetched from its leader, and redirections are followed as for any key. One node that gathers all groups would need
// the disk and the network of all, and would have to deal with changes of leaders itself. The client asks with REPLCONF quorate-slot N
// and SYNC, for which the server does what it does for replicas of Redis's kind; a command of our own would show up in COMMAND and in
// ACL's categories. It names a slot and not a group, so that routing finds the leader, and goes on until the files have each slot
// exactly once. The leader writes the file to its disk before it sends it: an open snapshot takes memory for as long as the reader needs.
//
// A backup that was interrupted begins anew. Files of the run before can't be used again: they have the data of that time, and a write that was
// acknowledged since would be missing. What isn't lost is the work when a place is away for some minutes: only a piece is sent again then.
//
// A restore sends RESTORE for each key, through the log. Raft's own restore would work only for a group of one replica, while the
// target may have other groups, and clients.
//
// A backup location can hold series of backups (series.go) and log archives. inventory.go lists both
// and compares each backup's directory with its manifest; checksums.go checks files without a key.
//
// Users are a file of their own, and only on demand: RDB files are handed on as data, and nobody looks for password hashes in them.
package backup
