// Package shardrpc asks several shards at once, transfers large messages and reports asynchronous
// results between nodes. Request forwarding, cross-shard transactions and queries use it.
package shardrpc
