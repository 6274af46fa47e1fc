// Package placement decides where the replicas and the leader of each group run.
//
// The slot map holds the desired placement. On the control leader, [FailureDetector] marks failed
// nodes and changes that placement. On each group's leader, [Placement] moves the Raft
// configuration towards it, one change at a time: a new replica gets the data, then the vote, and
// only then is the old one removed. Each step is derived from the current state instead of a stored
// plan, so any new leader can continue. [Leadership] transfers leaderships on request, at shutdown
// and back to the preferred node.
//
// An operator can recover a shard that has lost its majority. That invalidates all of its earlier
// replicas, so a process serves as a leader only after it has seen a confirmed slot map.
//
// [Health] tracks reachability and disks, [Memory] divides maxmemory among shards, and [Status]
// reports to operators. They are in this package, and not in one for monitoring, because one
// periodic report to the control leader carries redundancy, disk states and each shard's memory
// limit (its share), and placement both sends it and acts on it. Only a shard's leader uses its
// memory share, and its decisions are replicated through the log.
package placement
