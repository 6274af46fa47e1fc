// Package cli sends commands to a server and prints the replies, like redis-cli 7.0 in
// non-interactive mode. Health checks, scripts and jobs call it under that name in images without
// redis-cli.
//
// Scripts depend on the output and exit status, so both match redis-cli exactly, which
// oracle_test.go verifies. [Run] sends one command, and [Lines] one per line of input. --cluster
// and the measurement modes of redis-cli are not implemented.
package cli
