// Package e2e is the parent of the end-to-end tests, which run the quorate binary and its scripts
// as a user does.
//
// The tests are divided by subject. Packages cluster and plain cover replication and sharding in
// the two modes. Package persistence covers files and disks, and migration covers backups, imports
// and upgrades. Package security covers TLS and access control, and operations covers startup,
// configuration and limits. Package cost checks that cross-shard commands do not copy whole values.
// Package travel compares restored data with its source, and covers atomic restores.
// Helpers that several of them use are in internal/e2e. In a build with the tag hooks, the tests that
// call simulation.Run start their servers in simulated time instead of as processes.
//
//	go test ./test/e2e/security
//	go test -p=1 -timeout=40m ./test/e2e/... -e2e.long
//
// The packages run one at a time. Tests that do not call t.Parallel may measure time or memory, or
// change state that is shared, and expect no other end-to-end test beside them. Concurrent packages
// would also multiply the number of servers and cause election timeouts on a small machine. A lock
// enforces the order unless -run selects tests. The Makefile also passes -p=1, because a package
// that waits for the lock would occupy one of the job slots of "go test".
//
// All packages use the same server binary in bin, which is linked again only if its source has
// changed. If the system allows it, each package has its own network and mount namespaces.
//
// Tests with Course or Row in their names follow the exercises of a Redis course. Labels such as C4
// or H10 identify its steps.
package e2e
