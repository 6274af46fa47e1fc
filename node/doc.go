// Package node manages one process's membership in a cluster. It forms or joins the cluster, runs
// the replicas that the slot map assigns to it, keeps their Raft membership in line with the map,
// and routes commands to shards.
//
// A cluster has one Raft group for each shard, and a control group that replicates the slot map. In
// cluster mode, clients see hash slots and follow redirects. In plain mode, all nodes appear as one
// Redis server. A standalone node is a plain-mode node that has no peers and no control group yet.
//
// # Structure
//
// This package only assembles a node. It opens and closes it, connects the callbacks of each
// replica, and runs the reconcile loop. The work is done by parts, which are the fields of [Node]
// and are defined in packages under node/internal:
//
//   - core has the shared state: identity, slot map, peer connections, replicas and leaders.
//   - settings replicates configuration directives and ACL users.
//   - migration moves slots between shards.
//   - restores runs atomic restores.
//   - captures delivers captured changes to their streams.
//   - queries runs search and time series queries on all shards.
//   - routing finds the replica that serves a command, and sends published messages to other nodes.
//   - delivery keeps those messages and keyspace events in order in plain mode.
//   - eviction keeps the node within maxmemory when its shards share that limit.
//   - storage reads and writes Redis's files, and rebuilds diverged replicas.
//   - placement decides which nodes replicate, vote and lead.
//   - membership adds, finds, replaces and removes nodes.
//
// A part gets the core, and small interfaces to the other parts that it calls. newNode creates the
// parts in an order in which each depends only on earlier ones. Passing the Node to every part
// would need less wiring, but any part could then call any other, and none could be understood or
// tested alone. Settings and storage are kept out of core, so that only the parts that need them
// can reach them.
//
// This package exports the parts as aliases, because wrapper types would have to repeat every
// method. The aliases also expose the methods with which the parts are wired together, such as
// RegisterServices and the steps of the reconcile loop. Importers must not call those.
//
// # Invariants
//
//   - When a replica moves, the new one first receives the data and then a vote, and only then is
//     the old one removed. A group changes one member at a time.
//   - A replica discards its data only while a majority of the voters is healthy without it.
//   - A replica is created only from a slot map that the control leader has confirmed as the
//     newest. After a start, no shard that this node leads serves until it has received that map,
//     because the shard may have been recovered without this node. Two cases need no wait: the
//     first shard in plain mode, and feature levels below rules.RecoversGroups.
//   - A published slots.Map never changes.
//   - After the recovery of a group that has lost its majority, none of its earlier replicas votes
//     in it again. A node that learns that its cluster was recovered without it serves no clients.
//   - A new node that replaces a missing one joins the cluster before it serves. A node that has
//     asked to join counts as a member until it knows the answer.
//   - Only a shard's leader computes the shard's memory limit, and its decisions are in the log.
//   - The manifest of the append-only files names one base for each shard, and all later changes.
//     An RDB file of several shards contains each slot once.
//
// # Concurrency
//
// Importers may call a Node and its parts from any goroutine between [Open] and [Node.Close].
// Methods that block take a context or return when the node closes. Each mutex is locked only by
// the methods of the type that contains it. Methods whose names end in Locked require the caller to
// hold it.
//
// # Tests
//
// Tests that need running nodes are in this package, because an internal package cannot assemble a
// node without importing this one. They reach private state through the test hooks of each
// internal package. Other tests are next to their code.
package node
