// Package cluster tests cluster mode with real processes: creating a cluster, migrating slots,
// changing its membership, failing over and recovering from the loss of a majority.
//
// Many tests use redis-cli --cluster or go-redis, because existing tools must work unchanged. The
// tests of network partitions and address changes put each node on its own simulated machine. A few
// tests use plain mode, where it shares the membership and failover commands.
//
// TestFailoverTime is the one end-to-end test that "make test" runs. Use -e2e.long with -e2e.rounds
// to repeat its measurement.
package cluster
