// Package datadir manages a node's data directory: the node's identity, the lock and the file
// layout.
//
// The [Identity] is stored in node.json, and is always written before the node acts on it.
// [LockDir] keeps a second process out of the directory. The directory also records the last known
// addresses of other nodes, and the log entries that a shard must skip. Files are replaced
// atomically, so a crash leaves either the old or the new version.
package datadir
