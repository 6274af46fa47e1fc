// Package persistence tests what real servers store on disk: the Raft log, snapshots, RDB files and
// append-only files.
//
// The tests kill servers, damage files and fill disks, and then check which writes survive. They
// use redis-server to verify that the files are compatible. Tests with a full disk mount a small
// tmpfs, and are skipped if that is not permitted.
//
// By default, the crash tests use a sample of the fault points. "make faults" covers all points of
// the log, snapshots and votes, with -e2e.faultrounds.
package persistence
