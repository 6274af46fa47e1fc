// Package lending executes cross-shard transactions. Each one is atomic for all clients, even if
// nodes fail while it runs.
//
// A transaction runs as one entry in the log of its coordinating shard ("home" in the code). First,
// each participant ("lender") locks its keys and transfers their values (a "loan"). The entry in
// the coordinating shard is the commit point. That shard then writes the new values back (a
// "debt"), which unlocks the keys. The shard with the highest number coordinates, unless another
// one holds large values.
//
// Locks and pending write-backs are in the Raft logs, so they survive any failover. A primary
// repeats its write-backs until they arrive, and asks the coordinating shard about old locks.
//
// Transactions from one node that need the same keys share one lock request and one entry. A
// cross-shard read normally writes nothing: it reads all values, and then confirms that none has
// changed. A blocking command waits at its client's node, so that two shards cannot both pop an
// element for it.
//
// One client's pipelined scripts also share their locks and entry ([Coordinator.DoPipeline]).
//
// Each node has one [Coordinator] for its whole life, and sessions call [Coordinator.Do]. The node
// calls [Coordinator.Offer] before it accepts requests from other nodes, [Coordinator.Recover] when
// a shard that it leads has locks or pending write-backs, and [Coordinator.Lost] when a connection
// closes. All methods are safe for concurrent use.
package lending
