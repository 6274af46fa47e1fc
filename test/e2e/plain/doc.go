// Package plain tests plain mode with real processes. In this mode, several nodes and shards appear
// to clients as one Redis server.
//
// The tests cover primaries and replicas joined with REPLICAOF, Sentinels, witnesses and changes to
// the number of shards. They check that transactions, scripts, blocking commands, subscriptions and
// client tracking behave the same through every node, and across a failover.
package plain
