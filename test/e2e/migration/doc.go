// Package migration tests moving data between servers and releases: backup and restore, replication
// from and to Redis, and upgrades and rollbacks. Slot migration is tested in package cluster.
//
// The upgrade tests build the first release from the git history, and are skipped without it. The
// directory testdata/released holds data directories and the public interface of that release,
// which every later build must support. "make upgrade" runs the long versions of the upgrade tests.
package migration
