// Package vectorset implements a set of named vectors that can be cloned in constant time, and
// searched exactly or with an HNSW graph.
//
// The content of a [Set] is an immutable tree. The graph is a cache that describes some version of
// that tree. A write only publishes the new root ([Set.Track]), and a worker ([Work]) applies the
// difference between the versions to the graph. A search looks up the graph's results in its own
// tree, and scans the elements that the graph's version lacks. It is therefore right for any pair
// of versions, so rollback, snapshots and copies need no code here. Comparing two versions is
// cheap, because they share most of their nodes. The garbage collector frees a graph together with
// the last set that refers to it.
//
// The alternative was a table of graphs by key in each shard, fed by a keyspace observer, as for
// search indexes. It could free a graph at once, and name its file by the key. But it learns only
// which key has changed, so sets would also need a journal of elements that survives rollback,
// RENAME and SWAPDB, and searches would need the shard's lock to resolve the graph's results.
package vectorset
