// Package queries runs search queries on all shards, and changes the definitions of indexes.
//
// The client's node sends the query to every shard's primary. Each one confirms its leadership, reads
// one state of its index, and reports the slots that it served in that state. The node repeats the round
// unless every slot was read exactly once, and with the expected definition. A query therefore sees
// every acknowledged write, and each key once, or it fails.
//
// Shards are read at different moments. A second round that validates their answers would make that
// one moment, but under steady writes, broad queries would never pass it. Only MULTI provides one
// moment, by pausing writes (isolation.go).
//
// The node caches the definitions. An outdated one costs a repeated round, and never a wrong answer.
//
// The text of each returned error is the reply to the client.
package queries
