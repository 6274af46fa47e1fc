// Package eviction keeps a node within maxmemory when its shards share that limit.
//
// A node's memory includes replicas of shards that other nodes lead, but only a primary sees reads
// and can evict keys. Two designs were considered:
//
//  1. Each primary computes its own part of the deficit. That needs no requests, but each must guess
//     what the others will do. Together they evict far too much, or each waits for the others.
//  2. The full node decides. It samples the keys of its shards at their primaries, orders the
//     evictions, and waits for them before it decides again.
//
// This package implements the second, in rounds (coordinator.go, plan.go). Its invariants:
//
//   - A primary evicts only for an order. A write that finds the node full waits (admission.go).
//   - An order covers one log entry and names the size to shrink to. Repeated or late orders, and
//     those of several nodes, therefore do not add up.
//   - A shard that does not respond is left out, and the others free the memory.
package eviction
