// Package restoretest is the program of the job that proves that a database's backups can be
// restored. It restores the newest backup, and then the newest restore point of the log archive,
// each into an empty scratch server, and compares the SHA-256 checksum of every restored key with
// its source. If the data is encrypted, or memory or disk space is short, it checks only that all
// files are present and match their recorded checksums, and its result says so.
//
// The test runs the same commands as a real restore, against a real server. Loading the data into a
// state machine in this process would need less memory, but would not exercise the code that an
// operator depends on, and could not be stopped without losing the fallback.
//
// restoretest.go has the steps, scratch.go the scratch server, and limits.go the limits on memory
// and disk space.
package restoretest
