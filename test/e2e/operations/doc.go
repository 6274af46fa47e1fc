// Package operations tests running a server: startup and supervision, configuration, INFO, limits
// on memory and file descriptors, and stopping runaway scripts. It also covers the Redis
// command-line tools, scripts/cluster.sh and scripts/manager.sh.
//
// Where Redis defines the behaviour, the tests compare it with redis-server. "make overload" runs
// the tests with many connections at full size.
package operations
