// Package lock runs a program while it holds a lease, for "quorate lock".
//
// A lease does not expire sooner than its TTL after the last successful renewal was sent. The
// program is killed a tenth earlier, to allow for clock drift. supervise.go enforces that deadline
// and never waits for the network. lease.go and wait.go send the commands, through server.go.
//
// The program leads its own process group, so that signals reach its children (process.go). A
// second process kills that group if this one dies or is suspended (watchdog.go). Linux's
// parent-death signal alone would not do: it misses the program's children, and is not sent when
// the parent is suspended.
package lock
