// Package lock runs a program while it holds a lease, for "quorate lock".
//
// A lease does not expire sooner than its TTL after the last successful renewal was sent. The
// program is killed a tenth of the TTL earlier, to allow for clock drift. supervise.go enforces that
// deadline and never waits for the network. lease.go and wait.go send the commands, through
// server.go.
//
// The program stays in the caller's process group, as it does under flock:
//
//	quorate lock        renews the lease (process.go)
//	  witness           reveals which signals the whole group has received (signals.go)
//	  watchdog          starts the program, leaves the session, kills at the deadline (watchdog.go)
//	    program         is found by ancestry, with all its descendants (tree.go)
//
// The kernel thus handles the terminal and job control, and no code here refers to either. The
// price is one special case: a signal to the whole group must not be forwarded again.
//
// The alternative is a separate group for the program, which one system call can kill. But a
// terminal has only one foreground group. If the program's group has it, a pager in the same
// pipeline cannot read, and the calling script misses Ctrl-C. Otherwise, the program cannot read.
// Each suspension and continuation would have to be mirrored between the groups, and children that
// start their own group, as timeout does, would still escape.
package lock
