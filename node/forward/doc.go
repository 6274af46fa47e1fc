// Package forward forwards commands to the primary in plain mode, so that several nodes appear as a
// single Redis server.
//
// Each node has one [Forwarder] for its whole life, in every mode, which reaches the rest of the
// node through the [Node] interface. Sessions send their batches to [Shards], which divides them by
// shard. A [Group] represents one shard: it runs a batch locally if this node is the primary, and
// otherwise forwards it, unless the local replica can answer a read. [Forwarder.Sessions] returns
// nil on a single node and in cluster mode. All methods are safe for concurrent use.
//
// The package also implements the primary's side. It runs the batches of other nodes, holds their
// watched keys and blocked commands, and sends them the invalidations for CLIENT TRACKING. Commands
// about all keys, such as SCAN and FLUSHALL, run on every shard. Other cross-shard commands go to
// package lending, through [Across].
//
// # Invariants
//
//   - A write is retried only if it is known not to have run. If the outcome is unknown, the
//     session gets store.ErrUncertain. Reads can always be retried.
//   - A batch is not retried after its client has disconnected, because the client may have sent it
//     again elsewhere.
//   - A connection's commands on one key take effect in the order in which they were sent. A
//     pipeline is cut into segments that run one after another, and only the shards within a
//     segment run in parallel (see segments.go).
//   - A command for all keys covers every slot or fails, even during slot migration, and even if
//     this node's slot map is outdated.
package forward
