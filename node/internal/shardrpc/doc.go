// Package shardrpc transfers large messages and reports asynchronous results between nodes. Request
// forwarding and cross-shard transactions both use it.
package shardrpc
