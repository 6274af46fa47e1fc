// Package cli sends commands to a server and prints the replies, like redis-cli 7.0 in
// non-interactive mode. Health checks, scripts and jobs call it by that name in images without
// redis-cli. What it prints and its exit status are those of redis-cli, byte by byte
// (oracle_test.go), as scripts read both. Terminal sessions, --cluster and the measuring modes are
// left to redis-cli itself.
package cli
