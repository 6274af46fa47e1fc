// Package capture has the data structures with which shards fill the stream of a change capture.
//
// A shard records each operation as a numbered [Item] in its [Outbox], in the same log entry as the
// write. Its primary sends a [Batch] of items to the shard that has the stream. That shard keeps a
// [Position], with a [Cursor] for each outbox, and so skips duplicates. The sender drops items once
// it has seen a position that covers them.
//
// # Order
//
// Keys pass between shards only by key locks, write-backs and slot migration. Each of these carries
// the sender's [Vector] of undelivered items. An item is delivered only after all the items that
// its shard had heard of. This order follows causality, so it cannot deadlock. Ordering by
// timestamps would need no vectors, but every item would then wait for all shards, even idle ones.
//
// # Epochs
//
// If items may have been lost, others could wait for them forever. A shard then begins a new
// [Epoch], which spreads with batches, positions and vectors. An outbox that enters it starts again
// under a new source ID. If it had items, it replaces them with a reset, so every missing change is
// followed by a reset.
//
// test/coordination checks a model of these rules.
package capture
