// Package storage imports and exports a node's data, and rebuilds replicas that have diverged.
//
// [Files] loads Redis's RDB and append-only files as initial data, and writes RDB files for saves,
// backups and full syncs. A file of several shards contains each slot once, and a save fails
// instead of omitting a shard. For append-only files, it reports the moment of each shard's
// snapshot, so that the manifest names one state and all later writes for each shard.
//
// [Repair] compares replicas by their digests, and rebuilds those that differ or have panicked. A
// replica discards its data only while a majority of the voters is healthy without it.
//
// [FindPlace] and [AwaitRoom] choose the data directory and wait for free space before a node
// opens.
//
// Package store handles the files of a single replica. The code here cannot be part of it, because
// it spans shards and contacts other nodes.
package storage
